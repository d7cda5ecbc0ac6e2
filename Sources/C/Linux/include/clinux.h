// A C shim for macros, intrinsics and variadic functions that Swift cannot import. It contains no database logic.
#pragma once
#include <stddef.h>
#include <stdint.h>

/// CRC-32C (Castagnoli), reflected, initial and final XOR applied; `crc` is the CRC of the preceding bytes, or 0.
uint32_t fs_crc32c(uint32_t crc, const void *bytes, size_t count);

/// Prefetches the cache line at `address`. It never faults, even for an invalid address.
static inline void fs_prefetch(const void *address) { __builtin_prefetch(address, 0, 3); }

/// `realloc`, for targets that import no C library.
static inline void *fs_reallocate(void *block, size_t count) { return __builtin_realloc(block, count); }

/// Returns `yes` or `no` without branching, for unpredictable conditions.
static inline size_t fs_select(int condition, size_t yes, size_t no) {
  size_t chosen = no;
  if (__builtin_unpredictable(condition)) chosen = yes;
  return chosen;
}

/// SOCK_STREAM and SOCK_CLOEXEC. They belong to a named enum in <sys/socket.h>, which liburing's module also includes.
/// The module that Swift assigns them to depends on the build order, so importing only Glibc may not expose them.
extern const int fs_sock_stream;
extern const int fs_sock_cloexec;

// ---- variadic system calls and macros, for the target Ring ----

/// open(2) with its third argument; -1 and errno on failure.
int fs_open(const char *path, int flags, unsigned mode);

/// Takes an exclusive open file description lock on the whole file without blocking: 0, or -1 and errno (EAGAIN: held).
int fs_lock_whole(int fd);
/// Like `fs_lock_whole`, but takes a shared lock. The descriptor must be open for reading.
int fs_lock_shared(int fd);

/// Names the calling thread for debuggers and `top -H`. The kernel keeps the first 15 bytes.
void fs_name_thread(const char *name);

/// The logical sector size of a block device (BLKSSZGET), or -1 and errno.
int fs_sector_size(int fd);

/// Reserves disk space for the first `count` bytes without changing the file's size (fallocate): 0, or -1 and errno.
int fs_reserve(int fd, uint64_t count);

/// Like `fs_reserve`, but for a range at `offset`, and extends the file. The new blocks read as zeros.
int fs_allocate(int fd, uint64_t offset, uint64_t count);

/// Swaps two paths atomically (renameat2): 0, or -1 and errno.
int fs_exchange(const char *one, const char *other);

/// The magic number of the file system that holds `path` (linux/magic.h), or -1 and errno.
int64_t fs_file_system_magic(const char *path);

/// Makes this process the parent of those of its descendants whose own parent ends (PR_SET_CHILD_SUBREAPER).
void fs_become_subreaper(void);

/// Starts a program that gets SIGKILL when the calling thread ends (PR_SET_PDEATHSIG). `arguments` ends with a null pointer, and its
/// first element is looked up in PATH. The program has no blocked signals, and SIGPIPE has its default action. A pid, or -1 and errno.
int fs_spawn_dependent(char *const *arguments);

/// signalfd(2) and eventfd(2), close-on-exec; `mask` is a sigset_t. A descriptor, or -1 and errno.
int fs_signalfd(const void *mask);
int fs_eventfd(void);

/// accept4(2) without the address: a descriptor with close-on-exec, or -1 and errno.
int fs_accept(int listener);

/// epoll(7): a descriptor with close-on-exec, or -1 and errno.
int fs_epoll(void);
/// Registers a one-shot readiness watch on `fd`: 0, or -1 and errno (EPERM: a regular file, which is always ready).
int fs_epoll_watch(int epoll, int fd, int reads, int writes);
/// Stores up to `max` (at most 64) ready descriptors and returns their count, or -1 and errno. A negative timeout waits
/// forever.
int fs_epoll_wait(int epoll, int *ready, int max, int milliseconds);

/// The CPU that runs the calling thread, or -1 if unknown.
int fs_processor(void);

// ---- <malloc.h>, which Glibc's module leaves out ----

/// Sets malloc's mmap and trim thresholds, limits it to one arena, and continues its heap at a multiple of 2 MiB.
void fs_malloc_settings(int mapped_from, int trimmed_from);

/// Returns all unused whole pages to the operating system, including those in the middle of the heap.
void fs_malloc_trim(void);

/// Gets the bytes that the allocator holds from the operating system, and how many of them are free.
void fs_malloc_usage(size_t *bytes, size_t *free_bytes);

/// The addresses from `start` up to, but not including, `end`.
struct fs_addresses {
  uintptr_t start, end;
};

/// The addresses that contain the calling thread's heap. Its end may be unused. Empty before `fs_malloc_settings`.
struct fs_addresses fs_malloc_heap(void);

// ---- <link.h> ----

/// The executable segment of the program itself, without the shared libraries.
struct fs_addresses fs_program_code(void);
