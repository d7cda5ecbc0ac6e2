// Stack bounds for `StackGuard`. PostgreSQL's parser checks them itself, but libpg_query's protobuf code does not.
#pragma once
#include <pthread.h>
#include <stdint.h>

// <pthread.h> declares this only under _GNU_SOURCE, which a module cannot define for itself.
extern int pthread_getattr_np(pthread_t thread, pthread_attr_t *attributes);

// The position of the calling frame. The address of a local variable will not do: sanitizers move those to the heap.
static inline uintptr_t fs_stack_position(void) { return (uintptr_t)__builtin_frame_address(0); }

// Gets the lowest address and the size of the calling thread's stack. Returns 0 or an error number.
static inline int fs_stack_bounds(uintptr_t *lowest, size_t *bytes) {
  pthread_attr_t attributes;
  int code = pthread_getattr_np(pthread_self(), &attributes);
  if (code != 0) return code;
  void *address;
  code = pthread_attr_getstack(&attributes, &address, bytes);
  *lowest = (uintptr_t)address;
  pthread_attr_destroy(&attributes);
  return code;
}
