#define _GNU_SOURCE
#include "profiler.h"
#include "walk.h"
#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

// `is_claimed` spans a whole profile. The plain variables change only while `is_sampling` is off and no handler runs.
static atomic_int is_claimed, is_sampling, handlers;
static atomic_size_t used, dropped;
static uintptr_t *buffer;
static size_t buffer_words;
static int marked;

int fs_thread_id(void) { return (int)syscall(SYS_gettid); }

// Code without frame pointers leaves arbitrary values in that register, so the walk never dereferences one. The kernel
// copies the stack instead, and reports an unmapped address as an error. A window is aligned, and so within one page.
#define WINDOW_BYTES 1024
struct window {
  uintptr_t start;
  uintptr_t words[WINDOW_BYTES / sizeof(uintptr_t)];
};

static int read_word(struct window *window, uintptr_t address, uintptr_t *word) {
  uintptr_t start = address & ~(uintptr_t)(WINDOW_BYTES - 1);
  if (start != window->start) {
    struct iovec local = {window->words, WINDOW_BYTES}, remote = {(void *)start, WINDOW_BYTES};
    if (syscall(SYS_process_vm_readv, getpid(), &local, 1UL, &remote, 1UL, 0UL) != WINDOW_BYTES) return 0;
    window->start = start;
  }
  *word = window->words[(address - start) / sizeof(uintptr_t)];
  return 1;
}

// A larger step between two frames means that the value is not a frame pointer.
#define FRAME_BYTES_MAX (1 << 20)

size_t fs_walk_stack(const ucontext_t *context, uintptr_t *frames) {
#if defined(__x86_64__)
  const greg_t *registers = context->uc_mcontext.gregs;
  uintptr_t code = registers[REG_RIP], lowest = registers[REG_RSP], frame = registers[REG_RBP];
#elif defined(__aarch64__)
  uintptr_t code = context->uc_mcontext.pc, lowest = context->uc_mcontext.sp, frame = context->uc_mcontext.regs[29];
#else
#error "The profiler does not know the registers of this architecture."
#endif
  struct window window;
  window.start = 1;
  size_t depth = 0;
  frames[depth++] = code;
  while (depth < FS_PROFILE_DEPTH_MAX && frame >= lowest && frame - lowest < FRAME_BYTES_MAX &&
         frame % sizeof(uintptr_t) == 0) {
    uintptr_t next;
    if (!read_word(&window, frame, &next) || !read_word(&window, frame + sizeof(uintptr_t), &code) || code == 0) break;
    // A return address is after the call, which may be the last instruction of its function.
    frames[depth++] = code - 1;
    lowest = frame + 2 * sizeof(uintptr_t);
    frame = next;
  }
  return depth;
}

static void take_sample(int number, siginfo_t *information, void *context) {
  int saved = errno;
  handlers++;
  if (is_sampling) {
    uintptr_t frames[FS_PROFILE_DEPTH_MAX];
    size_t depth = fs_walk_stack(context, frames);
    size_t start = atomic_fetch_add(&used, depth + 1);
    if (start + depth + 1 <= buffer_words) {
      buffer[start] = depth | (fs_thread_id() == marked ? FS_PROFILE_MARKED : 0);
      for (size_t i = 0; i < depth; i++) buffer[start + 1 + i] = frames[i];
    } else {
      dropped++;
    }
  }
  handlers--;
  errno = saved;
}

int fs_profile_start(uintptr_t *words, size_t capacity, int frequency, int marked_thread) {
  if (atomic_exchange(&is_claimed, 1)) {
    errno = EBUSY;
    return -1;
  }
  buffer = words;
  buffer_words = capacity;
  marked = marked_thread;
  used = 0;
  dropped = 0;
  is_sampling = 1;
  // The handler stays installed for good, because a signal may be pending when the timer stops, and would be fatal.
  struct sigaction action = {.sa_sigaction = take_sample, .sa_flags = SA_SIGINFO | SA_RESTART};
  struct timeval period = {.tv_usec = 1000000 / frequency};
  struct itimerval timer = {period, period};
  struct window window = {.start = 1};
  uintptr_t word;
  // The first read shows whether a system call filter allows reading at all.
  if (read_word(&window, (uintptr_t)words, &word) && sigaction(SIGPROF, &action, NULL) == 0 &&
      setitimer(ITIMER_PROF, &timer, NULL) == 0) {
    return 0;
  }
  int failure = errno;
  fs_profile_stop();
  errno = failure;
  return -1;
}

size_t fs_profile_stop(void) {
  struct itimerval off = {{0, 0}, {0, 0}};
  setitimer(ITIMER_PROF, &off, NULL);
  is_sampling = 0;
  while (handlers > 0) sched_yield();
  size_t count = dropped;
  is_claimed = 0;
  return count;
}

// Shared only between a thread and its own signal handler.
static _Thread_local struct {
  timer_t timer;
  int is_started;
  uint64_t age_min;
  _Atomic uint64_t began;
  uint64_t sample_began;
  size_t depth;
  uintptr_t frames[FS_PROFILE_DEPTH_MAX];
} watch;

static void watch_stack(int number, siginfo_t *information, void *context) {
  int saved = errno;
  uint64_t began = atomic_load_explicit(&watch.began, memory_order_relaxed);
  struct timespec now;
  if (began != 0 && clock_gettime(CLOCK_BOOTTIME, &now) == 0 &&
      (uint64_t)now.tv_sec * 1000000000 + now.tv_nsec >= began + watch.age_min) {
    watch.depth = fs_walk_stack(context, watch.frames);
    watch.sample_began = began;
  }
  errno = saved;
}

int fs_stack_watch_start(uint64_t period) {
  watch.age_min = period / 2;
  // SIGPROF belongs to the profiler. Debuggers pass both signals on without stopping.
  struct sigaction action = {.sa_sigaction = watch_stack, .sa_flags = SA_SIGINFO | SA_RESTART};
  struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
  event._sigev_un._tid = fs_thread_id();
  if (sigaction(SIGVTALRM, &action, NULL) != 0 || timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &watch.timer) != 0) return -1;
  watch.is_started = 1;
  struct timespec interval = {period / 1000000000, period % 1000000000};
  return timer_settime(watch.timer, 0, &(struct itimerspec){interval, interval}, NULL);
}

void fs_stack_watch_stop(void) {
  fs_stack_watch_mark(0);
  if (watch.is_started) timer_delete(watch.timer);
  watch.is_started = 0;
}

void fs_stack_watch_mark(uint64_t time) { atomic_store_explicit(&watch.began, time, memory_order_relaxed); }

size_t fs_stack_watch_take(uint64_t since, uintptr_t *frames, size_t capacity) {
  atomic_signal_fence(memory_order_seq_cst);
  if (watch.sample_began < since) return 0;
  size_t depth = watch.depth < capacity ? watch.depth : capacity;
  memcpy(frames, watch.frames, depth * sizeof(uintptr_t));
  return depth;
}

// The first object is the program. Returns 1, and makes the address relative to its file, if it has the address. Otherwise -1.
static int locate_in_program(struct dl_phdr_info *object, size_t size, void *argument) {
  (void)size;
  uintptr_t *address = argument;
  uintptr_t in_file = *address - object->dlpi_addr;
  for (int index = 0; index < object->dlpi_phnum; index++) {
    const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
    if (segment->p_type != PT_LOAD || in_file - segment->p_vaddr >= segment->p_memsz) continue;
    *address = in_file;
    return 1;
  }
  return -1;
}

int fs_locate(uintptr_t address, struct fs_location *location) {
  // dladdr would search all exported symbols, but the program's names come from its symbol table.
  uintptr_t in_program = address;
  if (dl_iterate_phdr(locate_in_program, &in_program) == 1) {
    *location = (struct fs_location){.library = NULL, .symbol = NULL, .address = in_program};
    return 1;
  }
  Dl_info information;
  struct link_map *map;
  if (!dladdr1((void *)address, &information, (void **)&map, RTLD_DL_LINKMAP)) return 0;
  location->library = map->l_name[0] ? map->l_name : NULL;
  location->symbol = information.dli_sname;
  location->address = address - map->l_addr;
  return 1;
}

// The Swift runtime exports this for its own backtraces. Unlike `swift_demangle`, it omits types and specializations.
extern char *_swift_backtrace_demangle(const char *name, size_t length, char *output, size_t *output_size);

char *fs_demangle(const char *name) {
  size_t size = 0;
  return _swift_backtrace_demangle(name, strlen(name), NULL, &size);
}
