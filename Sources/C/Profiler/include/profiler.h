// The parts of the CPU profiler and of the crash report that cannot be written in Swift: signal handlers, which must not allocate
// or lock, and calls that Glibc's module leaves out. Docs/Decisions/0064 and 0074 explain the design.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// The frames that a sample holds at most. A deeper stack loses its outermost frames.
#define FS_PROFILE_DEPTH_MAX 128
/// Set in a sample's header if the sample was taken on the marked thread.
#define FS_PROFILE_MARKED 0x10000

/// The kernel's ID of the calling thread.
int fs_thread_id(void);

/// Starts to sample the stacks of all threads, `frequency` times per second of CPU time, into `capacity` zeroed words.
///
/// Each sample is a header, which holds its depth and `FS_PROFILE_MARKED`, followed by that many code addresses,
/// innermost first. A zero header, or the end of the buffer, ends the samples. Returns 0, or -1 and errno (EBUSY: a
/// profile is already running in this process).
int fs_profile_start(uintptr_t *words, size_t capacity, int frequency, int marked_thread);

/// Stops sampling, waits until no handler uses the buffer, and returns the number of samples that did not fit.
size_t fs_profile_stop(void);

/// Starts to watch the calling thread for long activities. After every `period` nanoseconds of its CPU time, a signal handler
/// records the thread's stack if the current activity began at least half a period ago. Returns 0, or -1 and errno.
///
/// The state is thread-local, so these four functions concern only the thread that calls them.
int fs_stack_watch_start(uint64_t period);
void fs_stack_watch_stop(void);

/// Records that an activity began at `time`, in nanoseconds of CLOCK_BOOTTIME. Zero suspends the recording of stacks.
void fs_stack_watch_mark(uint64_t time);

/// Copies up to `capacity` frames of the last recorded stack, innermost first, and returns their number. Returns 0 if that
/// stack's activity began before `since`. Recording must be suspended.
size_t fs_stack_watch_take(uint64_t since, uintptr_t *frames, size_t capacity);

/// Where a code address is.
struct fs_location {
  /// The path of the shared library, or NULL for the program itself.
  const char *library;
  /// The exported symbol that contains the address, or NULL.
  const char *symbol;
  /// The address as the file's symbol table would give it.
  uintptr_t address;
};

/// Returns 0 if no loaded file contains `address`.
int fs_locate(uintptr_t address, struct fs_location *location);

/// Returns the short form of a Swift or C++ symbol, which the caller must free, or NULL for any other name.
char *fs_demangle(const char *name);

/// Makes SIGSEGV, SIGBUS, SIGILL, SIGTRAP, SIGFPE, SIGSYS and SIGABRT write one log line to `descriptor`, as text or as JSON.
/// The signal then takes its previous course, which ends the process. Call it once.
///
/// A thread can report the overflow of its stack only if it has an alternate signal stack.
void fs_crash_report_install(int descriptor, int is_json);

/// Offers each trap of Swift code to `contain`, which runs in the signal handler and gets its `ucontext_t` and the backtrace. If it
/// returns true, nothing is logged and the thread continues with that context. Call it before `fs_crash_report_install`.
void fs_crash_offer_traps(bool (*contain)(void *signal_context, const uintptr_t *frames, size_t depth));

/// Returns the name of the file that contains a code address, and replaces the address with the one in that file. Returns NULL if
/// there is no such file. It knows the files that were loaded at `fs_crash_report_install`.
const char *fs_crash_locate(uintptr_t *address);
