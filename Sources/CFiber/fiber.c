#define _GNU_SOURCE
#include "fiber.h"
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>

// Boost.Context. Its header is C++, but these two functions are written in assembly and have C linkage.
typedef struct {
  void *from;
  void *data;
} transfer_t;
extern void *make_fcontext(void *top, size_t bytes, void (*entry)(transfer_t));
extern transfer_t jump_fcontext(void *to, void *data);

// Swift's runtime lists the exclusive accesses in progress for each thread. It exports these functions so that a task can
// take its own entries from one thread to the next. `state` is two words, which are zero at first.
extern void swift_task_enterThreadLocalContext(void *state);
extern void swift_task_exitThreadLocalContext(void *state);

extern void __asan_init(void) __attribute__((weak));
extern void __tsan_init(void) __attribute__((weak));

bool fs_has_sanitizer(void) { return __asan_init || __tsan_init; }

// A client request as <valgrind/valgrind.h> defines it. Without valgrind the instructions have no effect, and it returns 0.
static uint64_t ask_valgrind(uint64_t request, uint64_t first, uint64_t second) {
  volatile uint64_t arguments[6] = {request, first, second};
#if defined(__x86_64__)
  uint64_t result = 0;
  __asm__ volatile("rolq $3, %%rdi; rolq $13, %%rdi; rolq $61, %%rdi; rolq $51, %%rdi; xchgq %%rbx, %%rbx"
                   : "+d"(result)
                   : "a"(arguments)
                   : "cc", "memory");
#elif defined(__aarch64__)
  register uint64_t result __asm__("x3") = 0;
  register volatile uint64_t *address __asm__("x4") = arguments;
  __asm__ volatile("ror x12, x12, #3; ror x12, x12, #13; ror x12, x12, #51; ror x12, x12, #61; orr x10, x10, x10"
                   : "+r"(result)
                   : "r"(address)
                   : "cc", "memory");
#else
#error "Valgrind's client requests are not defined for this architecture."
#endif
  return result;
}

enum { VALGRIND_REGISTER_STACK = 0x1501, VALGRIND_DEREGISTER_STACK = 0x1502 };

// A multiple of every page size, and larger than a frame.
enum { GUARD_BYTES = 64 << 10 };

struct fs_context {
  struct fs_stack stack;
  // The saved registers of the body while it is suspended, and of the resuming code while the body runs.
  void *suspended, *resumer;
  void (*body)(void *);
  void *argument;
  void *exclusive_accesses[2];
  uint64_t valgrind_id;
};

static _Thread_local struct fs_stack thread_stack;
// NULL until the thread first asks for its stack or resumes a fiber.
static _Thread_local struct fs_stack *current_stack;

__attribute__((noinline)) static struct fs_stack *find_thread_stack(void) {
  pthread_attr_t attributes;
  void *lowest;
  size_t bytes;
  if (pthread_getattr_np(pthread_self(), &attributes) != 0) abort();
  pthread_attr_getstack(&attributes, &lowest, &bytes);
  pthread_attr_destroy(&attributes);
  thread_stack.lowest = (uintptr_t)lowest;
  thread_stack.highest = (uintptr_t)lowest + bytes;
  current_stack = &thread_stack;
  return current_stack;
}

__attribute__((noinline)) struct fs_stack *fs_stack_current(void) {
  return current_stack ? current_stack : find_thread_stack();
}

struct fs_context *fs_context_create(size_t bytes) {
  char *mapping = mmap(NULL, GUARD_BYTES + bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
  if (mapping == MAP_FAILED) return NULL;
  char *lowest = mapping + GUARD_BYTES;
  struct fs_context *context = calloc(1, sizeof(*context));
  if (!context || mprotect(lowest, bytes, PROT_READ | PROT_WRITE) != 0) {
    free(context);
    munmap(mapping, GUARD_BYTES + bytes);
    errno = ENOMEM;
    return NULL;
  }
  // A huge page would cost 2 MiB for each stack. The call fails only if the kernel has no huge pages.
  madvise(lowest, bytes, MADV_NOHUGEPAGE);
  context->stack.lowest = (uintptr_t)lowest;
  context->stack.highest = (uintptr_t)lowest + bytes;
  context->valgrind_id = ask_valgrind(VALGRIND_REGISTER_STACK, context->stack.lowest, context->stack.highest - 1);
  return context;
}

void fs_context_destroy(struct fs_context *context) {
  ask_valgrind(VALGRIND_DEREGISTER_STACK, context->valgrind_id, 0);
  munmap((char *)context->stack.lowest - GUARD_BYTES, GUARD_BYTES + context->stack.highest - context->stack.lowest);
  free(context);
}

bool fs_context_has_grown(const struct fs_context *context) { return context->stack.has_grown; }

// The outermost frame of a fiber. It never returns: the next `fs_context_prepare` overwrites it.
static void enter(transfer_t transfer) {
  struct fs_context *context = transfer.data;
  context->resumer = transfer.from;
  context->body(context->argument);
  jump_fcontext(context->resumer, NULL);
  abort();
}

void fs_context_prepare(struct fs_context *context, void (*body)(void *), void *argument) {
  context->body = body;
  context->argument = argument;
  context->suspended = make_fcontext((void *)context->stack.highest, context->stack.highest - context->stack.lowest, enter);
}

// Only this side of a switch touches thread-local state, because it continues on the thread on which it began.
void fs_context_resume(struct fs_context *context) {
  struct fs_stack *own_stack = current_stack;
  current_stack = &context->stack;
  swift_task_enterThreadLocalContext(context->exclusive_accesses);
  context->suspended = jump_fcontext(context->suspended, context).from;
  swift_task_exitThreadLocalContext(context->exclusive_accesses);
  current_stack = own_stack;
}

void fs_context_suspend(struct fs_context *context) { context->resumer = jump_fcontext(context->resumer, NULL).from; }
