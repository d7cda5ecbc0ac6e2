// The NUMA system calls, which the C library does not wrap. libnuma is not used, because it calls set_mempolicy(2) as
// soon as it is loaded, and a seccomp filter that denies that call may kill the process before `main`.
#pragma once
#include <asm/unistd.h>
#include <malloc.h>

extern long syscall(long number, ...);

/// The NUMA node of the CPU that runs the calling thread, or 0 if unknown.
static inline int fs_numa_current_node(void) {
  unsigned node = 0;
  return syscall(__NR_getcpu, (void *)0, &node, (void *)0) == 0 ? (int)node : 0;
}

/// mbind(2) with MPOL_PREFERRED and the nodes in `mask`: 0, or -1 and errno.
static inline long fs_numa_prefer(void *start, unsigned long count, unsigned long mask) {
  return syscall(__NR_mbind, start, count, 1L, &mask, 8 * sizeof mask + 1, 0L);
}

/// move_pages(2) without moving: stores the node of each address, or a negative errno, in `nodes`. 0, or -1 and errno.
static inline long fs_numa_locate(const unsigned long *addresses, unsigned long count, int *nodes) {
  return syscall(__NR_move_pages, 0L, count, addresses, (void *)0, nodes, 0L);
}

/// sched_setaffinity(2) for the calling thread, with a bit mask of `words` words: 0, or -1 and errno.
static inline long fs_numa_run_on(const unsigned long *processors, unsigned long words) {
  return syscall(__NR_sched_setaffinity, 0L, words * sizeof *processors, processors);
}

/// sched_getaffinity(2) for the calling thread, into a bit mask of `words` words: a positive number, or -1 and errno.
static inline long fs_numa_allowed(unsigned long *processors, unsigned long words) {
  return syscall(__NR_sched_getaffinity, 0L, words * sizeof *processors, processors);
}

/// Lets malloc create `count` arenas, so that a thread can have a heap of its own, on its own NUMA node.
static inline void fs_numa_heaps(int count) { mallopt(M_ARENA_MAX, count); }
