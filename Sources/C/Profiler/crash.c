#define _GNU_SOURCE
#include "profiler.h"
#include "walk.h"
#include <execinfo.h>
#include <link.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static struct {
  int number;
  const char *name;
  struct sigaction previous;
} signals[] = {{SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"}, {SIGILL, "SIGILL"},  {SIGTRAP, "SIGTRAP"},
               {SIGFPE, "SIGFPE"},   {SIGSYS, "SIGSYS"}, {SIGABRT, "SIGABRT"}};

// The code of the program and its libraries. It is listed in advance, because the dynamic loader takes a lock.
static struct segment {
  const char *file;
  uintptr_t load_offset, start, end;
} segments[128];
static size_t segment_count;

static int log_descriptor, writes_json;
static bool (*contain_trap)(void *, const uintptr_t *, size_t);
// The thread that writes the report, and so owns `line`.
static atomic_int reporter;
static char line[16 << 10];
static size_t line_length;
// Where the reporter continues after a fault in the unwinder, while `is_unwinding` is set.
static sigjmp_buf after_unwinding;
static volatile sig_atomic_t is_unwinding;

static int note_segments(struct dl_phdr_info *object, size_t size, void *unused) {
  const char *slash = strrchr(object->dlpi_name, '/');
  const char *file = slash ? slash + 1 : object->dlpi_name[0] ? object->dlpi_name : "filestored";
  for (int i = 0; i < object->dlpi_phnum && segment_count < COUNT(segments); i++) {
    const ElfW(Phdr) *header = &object->dlpi_phdr[i];
    if (header->p_type != PT_LOAD || !(header->p_flags & PF_X)) continue;
    uintptr_t start = object->dlpi_addr + header->p_vaddr;
    segments[segment_count++] = (struct segment){file, object->dlpi_addr, start, start + header->p_memsz};
  }
  return 0;
}

static void append(const char *text) {
  while (*text && line_length < sizeof(line)) line[line_length++] = *text++;
}

// Pads with zeros to `width` digits.
static void append_number(uint64_t value, unsigned base, int width) {
  char digits[24] = {0};
  char *first = &digits[sizeof(digits) - 1];
  for (; value > 0 || width > 0; value /= base, width--) *--first = "0123456789abcdef"[value % base];
  append(first);
}

static int is_leap(int year) { return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0); }

// Writes the time as the other log lines do. gmtime_r is not async-signal-safe.
static void append_time(void) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  long day = now.tv_sec / 86400;
  int year = 1970, month = 0;
  for (; day >= 365 + is_leap(year); year++) day -= 365 + is_leap(year);
  const int month_days[] = {31, 28 + is_leap(year), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
  for (; day >= month_days[month]; month++) day -= month_days[month];
  const struct {
    long value;
    int width;
    const char *suffix;
  } parts[] = {{year, 4, "-"},
               {month + 1, 2, "-"},
               {day + 1, 2, "T"},
               {now.tv_sec / 3600 % 24, 2, ":"},
               {now.tv_sec / 60 % 60, 2, ":"},
               {now.tv_sec % 60, 2, "."},
               {now.tv_nsec / 1000000, 3, "Z"}};
  for (size_t i = 0; i < COUNT(parts); i++) {
    append_number(parts[i].value, 10, parts[i].width);
    append(parts[i].suffix);
  }
}

// Ends the previous value, and begins that of another field.
static void begin_field(const char *name) {
  append(writes_json ? "\",\"" : " ");
  append(name);
  append(writes_json ? "\":\"" : "=");
}

const char *fs_crash_locate(uintptr_t *address) {
  for (size_t i = 0; i < segment_count; i++) {
    if (*address < segments[i].start || *address >= segments[i].end) continue;
    *address -= segments[i].load_offset;
    return segments[i].file;
  }
  return NULL;
}

// Writes a code address as FILE+0xOFFSET, which addr2line understands wherever the file was loaded.
static void append_frame(uintptr_t address) {
  const char *file = fs_crash_locate(&address);
  if (file) {
    append(file);
    append("+");
  }
  append("0x");
  append_number(address, 16, 1);
}

// Whether a process sent the signal, as `kill` and `abort` do. Otherwise an instruction caused it.
static int was_sent(const siginfo_t *information) { return information->si_code <= 0; }

// Fills `frames` from the unwind tables, and returns their number. Unlike fs_walk_stack, this works in libraries that have no
// frame pointers, but a damaged stack can make it fault. The handler then runs again and jumps back here, and the result is 0.
static int unwind(void **frames) {
  sigset_t faults, previous;
  sigemptyset(&faults);
  sigaddset(&faults, SIGSEGV);
  sigaddset(&faults, SIGBUS);
  volatile int depth = 0;
  if (sigsetjmp(after_unwinding, 1) == 0) {
    is_unwinding = 1;
    pthread_sigmask(SIG_UNBLOCK, &faults, &previous);
    depth = backtrace(frames, FS_PROFILE_DEPTH_MAX);
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
  }
  is_unwinding = 0;
  return depth;
}

// Appends the callers of the interrupted instruction, if the unwinder can find them.
static void append_unwound_callers(uintptr_t interrupted) {
  void *frames[FS_PROFILE_DEPTH_MAX];
  int depth = unwind(frames);
  // The first frames are those of this handler.
  int index = 0;
  while (index < depth && (uintptr_t)frames[index] != interrupted) index++;
  for (index++; index < depth; index++) {
    append(",");
    // A return address is after the call, which may be the last instruction of its function.
    append_frame((uintptr_t)frames[index] - 1);
  }
}

// Whether an address is in the program itself, whose code has frame pointers. The dynamic loader lists it first.
static int is_in_program(uintptr_t address) { return address >= segments[0].start && address < segments[0].end; }

static void write_report(const char *name, const siginfo_t *information, const ucontext_t *context) {
  if (writes_json) append("{\"time\":\"");
  append_time();
  append(writes_json ? "\",\"level\":\"critical\",\"message\":\"fatal signal" : " critical fatal signal");
  begin_field("signal");
  append(name);
  if (was_sent(information)) {
    begin_field("sender");
    append_number(information->si_pid, 10, 1);
  } else {
    begin_field("address");
    append("0x");
    append_number((uintptr_t)information->si_addr, 16, 1);
  }
  begin_field("thread");
  append_number(fs_thread_id(), 10, 1);
  begin_field("backtrace");
  uintptr_t frames[FS_PROFILE_DEPTH_MAX];
  size_t depth = fs_walk_stack(context, frames);
  append_frame(frames[0]);
  if (is_in_program(frames[0])) {
    for (size_t i = 1; i < depth; i++) {
      append(",");
      append_frame(frames[i]);
    }
  } else {
    append_unwound_callers(frames[0]);
  }
  append(writes_json ? "\"}\n" : "\n");
  // One write, so that no line of another thread gets into the middle. Nothing can be done about an error.
  (void)!write(log_descriptor, line, line_length);
}

// Whether an address is in the program, or in Swift's standard library, which a debug build loads as a shared library.
static int is_swift_code(uintptr_t address) {
  if (is_in_program(address)) return 1;
  const char *file = fs_crash_locate(&address);
  return file && strncmp(file, "libswift", strlen("libswift")) == 0;
}

// Whether the signal comes from the instruction that Swift emits for a failed check. `precondition`, `fatalError`, overflows and
// bounds checks all end in it. Any other illegal instruction means that the program has lost its way.
static int is_swift_trap(int number, const siginfo_t *information, const ucontext_t *context) {
#if defined(__x86_64__)
  static const unsigned char trap[] = {0x0f, 0x0b};  // ud2
  const int trap_signal = SIGILL;
  uintptr_t code = context->uc_mcontext.gregs[REG_RIP];
#elif defined(__aarch64__)
  static const unsigned char trap[] = {0x20, 0x00, 0x20, 0xd4};  // brk #1
  const int trap_signal = SIGTRAP;
  uintptr_t code = context->uc_mcontext.pc;
#endif
  return number == trap_signal && !was_sent(information) && is_swift_code(code) && memcmp((void *)code, trap, sizeof(trap)) == 0;
}

static void handle(int number, siginfo_t *information, void *context) {
  if (contain_trap && is_swift_trap(number, information, context)) {
    uintptr_t frames[FS_PROFILE_DEPTH_MAX];
    size_t depth = fs_walk_stack(context, frames);
    if (contain_trap(context, frames, depth)) return;
  }
  size_t index = 0;
  while (signals[index].number != number) index++;
  int nobody = 0;
  if (atomic_compare_exchange_strong(&reporter, &nobody, fs_thread_id())) {
    write_report(signals[index].name, information, context);
  } else if (reporter != fs_thread_id()) {
    // Another thread has failed first. Give it time to finish its report.
    sleep(1);
  } else if (is_unwinding) {
    siglongjmp(after_unwinding, 1);
  }
  // The previous action is the default one, or the handler of a sanitizer or of Swift's backtracer.
  sigaction(number, &signals[index].previous, NULL);
  // A faulting instruction runs again after the return, and so raises the signal with its original details.
  if (!was_sent(information) && number != SIGTRAP && number != SIGSYS) return;
  // The kernel would drop the signal in the first process of a container.
  if (getpid() == 1) _exit(128 + number);
  raise(number);
}

void fs_crash_offer_traps(bool (*contain)(void *, const uintptr_t *, size_t)) { contain_trap = contain; }

void fs_crash_report_install(int descriptor, int is_json) {
  log_descriptor = descriptor;
  writes_json = is_json;
  dl_iterate_phdr(note_segments, NULL);
  // The first call loads the unwinder, which allocates memory and so must not happen in the handler.
  void *unused;
  backtrace(&unused, 1);
  struct sigaction action = {.sa_sigaction = handle, .sa_flags = SA_SIGINFO | SA_ONSTACK};
  sigfillset(&action.sa_mask);
  for (size_t i = 0; i < COUNT(signals); i++) sigaction(signals[i].number, &action, &signals[i].previous);
}
