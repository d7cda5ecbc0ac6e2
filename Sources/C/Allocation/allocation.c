#include "allocation.h"
#include <malloc.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

// Every block comes from malloc, and may also be passed to free or freed by another thread. A block of class c has at least 16c + 8
// usable bytes, which are the sizes that glibc hands out.
enum { CLASS_COUNT = 64, CLASS_STEP_BYTES = 16, CLASS_BASE_BYTES = 8, MALLOC_ALIGNMENT = 16 };
// A thread keeps at most 1.5 MiB, and usually a fraction of that.
enum { CLASS_BYTES_MAX = 24 << 10 };

struct block {
  struct block *next;
};

struct size_class {
  struct block *first;
  // The bytes that the list may still take. It is zero before the thread's first use and after its end.
  size_t free_bytes;
};

#define THREAD_LOCAL __thread __attribute__((tls_model("initial-exec")))
static THREAD_LOCAL struct size_class classes[CLASS_COUNT];
static THREAD_LOCAL _Bool has_started;

static pthread_key_t exit_key;
static pthread_once_t exit_key_once = PTHREAD_ONCE_INIT;

static size_t bytes_of(size_t class) { return CLASS_STEP_BYTES * class + CLASS_BASE_BYTES; }

static void end_thread(void *unused) {
  for (size_t class = 0; class < CLASS_COUNT; class++) {
    for (struct block *block = classes[class].first, *next; block != NULL; block = next) {
      next = block->next;
      free(block);
    }
    classes[class] = (struct size_class){0};
  }
}

static void create_exit_key(void) {
  if (pthread_key_create(&exit_key, end_thread) != 0) abort();
}

static void start_thread(void) {
  has_started = 1;
  pthread_once(&exit_key_once, create_exit_key);
  if (pthread_setspecific(exit_key, classes) != 0) return;
  for (size_t class = 1; class < CLASS_COUNT; class++) classes[class].free_bytes = CLASS_BYTES_MAX;
}

__attribute__((noinline)) static void *allocate(size_t bytes, size_t alignment) {
  if (!has_started) start_thread();
  void *memory = NULL;
  if (alignment <= MALLOC_ALIGNMENT) {
    memory = malloc(bytes);
  } else if (posix_memalign(&memory, alignment, bytes) != 0) {
    memory = NULL;
  }
  if (memory != NULL) return memory;
  fprintf(stderr, "Fatal error: failed to allocate %zu bytes of memory\n", bytes);
  abort();
}

// The mask is the alignment minus one. All ones select malloc's alignment.
void *__wrap_swift_slowAlloc(size_t bytes, size_t alignment_mask) {
  size_t alignment = alignment_mask + 1;
  if (bytes > bytes_of(CLASS_COUNT - 1) || alignment > MALLOC_ALIGNMENT) return allocate(bytes, alignment);
  size_t class = bytes <= bytes_of(1) ? 1 : (bytes + CLASS_BASE_BYTES - 1) / CLASS_STEP_BYTES;
  struct block *block = classes[class].first;
  if (block == NULL) return allocate(bytes_of(class), alignment);
  classes[class].first = block->next;
  classes[class].free_bytes += bytes_of(class);
  return block;
}

// The runtime's size leaves out the elements of an array, so the allocator is asked. A null pointer has no usable bytes.
void __wrap_swift_slowDealloc(void *memory, size_t bytes, size_t alignment_mask) {
  size_t class = (malloc_usable_size(memory) - CLASS_BASE_BYTES) / CLASS_STEP_BYTES;
  if (class >= CLASS_COUNT || classes[class].free_bytes < bytes_of(class)) return free(memory);
  struct block *block = memory;
  block->next = classes[class].first;
  classes[class].first = block;
  classes[class].free_bytes -= bytes_of(class);
}
