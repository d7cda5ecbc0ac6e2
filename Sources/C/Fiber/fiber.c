#define _GNU_SOURCE
#include "fiber.h"
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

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
  // The first member, so that `current_stack` also leads to the context.
  struct fs_stack stack;
  // The saved registers of the body while it is suspended, and of the resuming code while the body runs.
  void *suspended, *resumer;
  void (*body)(void *);
  void *argument;
  void *exclusive_accesses[2];
  uint64_t valgrind_id;
  // The number of critical sections that the body is in, while it is suspended.
  unsigned critical_depth;
  // Its depth is 0 unless the body has been abandoned.
  struct fs_trap trap;
  uintptr_t trap_frames[FS_TRAP_DEPTH_MAX];
};

// This model needs no call of the dynamic loader, so it is cheap, and safe in a signal handler.
#define THREAD_LOCAL static _Thread_local __attribute__((tls_model("initial-exec")))

THREAD_LOCAL struct fs_stack thread_stack;
// NULL until the thread first asks for its stack or resumes a fiber.
THREAD_LOCAL struct fs_stack *current_stack;
THREAD_LOCAL unsigned critical_depth;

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
  context->critical_depth = 1;
  context->suspended = make_fcontext((void *)context->stack.highest, context->stack.highest - context->stack.lowest, enter);
}

// Only this side of a switch touches thread-local state, because it continues on the thread on which it began.
void fs_context_resume(struct fs_context *context) {
  struct fs_stack *own_stack = current_stack;
  unsigned own_depth = critical_depth;
  current_stack = &context->stack;
  critical_depth = context->critical_depth;
  swift_task_enterThreadLocalContext(context->exclusive_accesses);
  context->suspended = jump_fcontext(context->suspended, context).from;
  // This also removes the accesses that an abandoned body will never end.
  swift_task_exitThreadLocalContext(context->exclusive_accesses);
  context->critical_depth = critical_depth;
  critical_depth = own_depth;
  current_stack = own_stack;
}

void fs_context_suspend(struct fs_context *context) { context->resumer = jump_fcontext(context->resumer, NULL).from; }

__attribute__((noinline)) void fs_critical_enter(void) { critical_depth++; }
__attribute__((noinline)) void fs_critical_leave(void) { critical_depth--; }

// The linker's option --wrap sends the calls of swift_once here. It runs the initializer of a global or static variable under a
// lock, and every later user of the variable would wait for an abandoned initializer forever.
extern void __real_swift_once(void *token, void (*initializer)(void *), void *argument);

__attribute__((noinline)) static void initialize_once(void *token, void (*initializer)(void *), void *argument) {
  fs_critical_enter();
  __real_swift_once(token, initializer, argument);
  fs_critical_leave();
}

void __wrap_swift_once(void *token, void (*initializer)(void *), void *argument) {
  // Swift calls this at every access. On Linux, the runtime's token is a 32-bit futex that is negative once the initializer has run.
  if (__atomic_load_n((int32_t *)token, __ATOMIC_ACQUIRE) >= 0) initialize_once(token, initializer, argument);
}

// Leaves space for the red zone of the frame that has trapped, and is a multiple of the stack's alignment.
enum { RED_ZONE_BYTES = 256 };

// Runs in place of the instruction that has trapped, after the kernel has restored the signal mask.
static void leave_abandoned(struct fs_context *context) {
  // Other objects can point into the frames, but nothing uses the pages below them.
  uintptr_t unused_end = (fs_stack_position() - GUARD_BYTES / 4) / GUARD_BYTES * GUARD_BYTES;
  if (unused_end > context->stack.lowest) madvise((void *)context->stack.lowest, unused_end - context->stack.lowest, MADV_DONTNEED);
  jump_fcontext(context->resumer, NULL);
  abort();
}

bool fs_context_abandon(void *signal_context, const uintptr_t *frames, size_t depth) {
  if (!current_stack || current_stack == &thread_stack || critical_depth != 0) return false;
  struct fs_context *context = (struct fs_context *)current_stack;
  mcontext_t *machine = &((ucontext_t *)signal_context)->uc_mcontext;
#if defined(__x86_64__)
  uintptr_t position = machine->gregs[REG_RSP];
#elif defined(__aarch64__)
  uintptr_t position = machine->sp;
#endif
  // Another signal's handler runs on another stack, and `leave_abandoned` needs some space on this one.
  if (position < context->stack.lowest + GUARD_BYTES || position >= context->stack.highest) return false;
  if (depth > FS_TRAP_DEPTH_MAX) depth = FS_TRAP_DEPTH_MAX;
  for (size_t i = 0; i < depth; i++) context->trap_frames[i] = frames[i];
  context->trap = (struct fs_trap){context->trap_frames, depth, context->stack.highest - position, context->stack.memory_account};
  uintptr_t top = (position - RED_ZONE_BYTES) & ~(uintptr_t)15;
#if defined(__x86_64__)
  // A function expects that a call has pushed a return address.
  machine->gregs[REG_RSP] = top - sizeof(uintptr_t);
  machine->gregs[REG_RDI] = (greg_t)context;
  machine->gregs[REG_RIP] = (greg_t)leave_abandoned;
#elif defined(__aarch64__)
  machine->sp = top;
  machine->regs[0] = (uintptr_t)context;
  machine->pc = (uintptr_t)leave_abandoned;
#endif
  return true;
}

const struct fs_trap *fs_context_trap(const struct fs_context *context) { return context->trap.depth > 0 ? &context->trap : NULL; }
