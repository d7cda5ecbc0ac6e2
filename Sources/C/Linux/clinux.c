#define _GNU_SOURCE
#include "clinux.h"
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <linux/fs.h>
#include <malloc.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

const int fs_sock_stream = SOCK_STREAM;
const int fs_sock_cloexec = SOCK_CLOEXEC;

static uint32_t table[8][256];

// Tables that advance a CRC past LANE zero bytes, one for each of its four bytes. The CRC is linear, so the CRC of two
// consecutive chunks is the advanced CRC of the first XOR the CRC of the second.
#define LANE 1024
static uint32_t advance_table[4][256];
static uint32_t portable(uint32_t c, const uint8_t *p, size_t n);

__attribute__((constructor)) static void make_table(void) {
  for (uint32_t i = 0; i < 256; i++) {
    uint32_t c = i;
    for (int k = 0; k < 8; k++) c = c & 1 ? (c >> 1) ^ 0x82F63B78u : c >> 1;
    table[0][i] = c;
  }
  for (uint32_t i = 0; i < 256; i++)
    for (int t = 1; t < 8; t++) table[t][i] = (table[t - 1][i] >> 8) ^ table[0][table[t - 1][i] & 0xFF];
  static const uint8_t zeros[LANE];
  for (uint32_t i = 0; i < 256; i++)
    for (int b = 0; b < 4; b++) advance_table[b][i] = portable(i << 8 * b, zeros, LANE);
}

__attribute__((unused)) static uint32_t advance(uint32_t c) {
  return advance_table[0][c & 0xFF] ^ advance_table[1][c >> 8 & 0xFF] ^
         advance_table[2][c >> 16 & 0xFF] ^ advance_table[3][c >> 24];
}

static uint32_t portable(uint32_t c, const uint8_t *p, size_t n) {
  while (n >= 8) {
    uint64_t w;
    memcpy(&w, p, 8);
    w ^= c;
    c = table[7][w & 0xFF] ^ table[6][(w >> 8) & 0xFF] ^ table[5][(w >> 16) & 0xFF] ^ table[4][(w >> 24) & 0xFF] ^
        table[3][(w >> 32) & 0xFF] ^ table[2][(w >> 40) & 0xFF] ^ table[1][(w >> 48) & 0xFF] ^ table[0][w >> 56];
    p += 8;
    n -= 8;
  }
  while (n--) c = (c >> 8) ^ table[0][(c ^ *p++) & 0xFF];
  return c;
}

#if defined(__x86_64__)
#include <nmmintrin.h>
__attribute__((target("sse4.2"))) static uint32_t hardware(uint32_t c, const uint8_t *p, size_t n) {
  uint64_t c64 = c;
  // The instruction has a latency of three cycles and a throughput of one per cycle, so run three lanes in parallel.
  while (n >= 3 * LANE) {
    uint64_t second = 0, third = 0;
    for (const uint8_t *end = p + LANE; p < end;) {
      // Prefetch the next three lanes. The hardware prefetcher stops at page boundaries and restarts in each lane.
      for (int lane = 3; lane < 6; lane++) __builtin_prefetch(p + lane * LANE);
      for (const uint8_t *line = p + 64; p < line; p += 8) {
        uint64_t w[3];
        memcpy(&w[0], p, 8);
        memcpy(&w[1], p + LANE, 8);
        memcpy(&w[2], p + 2 * LANE, 8);
        c64 = _mm_crc32_u64(c64, w[0]);
        second = _mm_crc32_u64(second, w[1]);
        third = _mm_crc32_u64(third, w[2]);
      }
    }
    c64 = advance(advance((uint32_t)c64) ^ (uint32_t)second) ^ (uint32_t)third;
    p += 2 * LANE;
    n -= 3 * LANE;
  }
  while (n >= 8) {
    uint64_t w;
    memcpy(&w, p, 8);
    c64 = _mm_crc32_u64(c64, w);
    p += 8;
    n -= 8;
  }
  c = (uint32_t)c64;
  while (n--) c = _mm_crc32_u8(c, *p++);
  return c;
}
static int has_hardware(void) { return __builtin_cpu_supports("sse4.2"); }
#elif defined(__aarch64__) && defined(__ARM_FEATURE_CRC32)
#include <arm_acle.h>
static uint32_t hardware(uint32_t c, const uint8_t *p, size_t n) {
  while (n >= 8) {
    uint64_t w;
    memcpy(&w, p, 8);
    c = __crc32cd(c, w);
    p += 8;
    n -= 8;
  }
  while (n--) c = __crc32cb(c, *p++);
  return c;
}
static int has_hardware(void) { return 1; }
#else
static uint32_t hardware(uint32_t c, const uint8_t *p, size_t n) { return portable(c, p, n); }
static int has_hardware(void) { return 0; }
#endif

uint32_t fs_crc32c(uint32_t crc, const void *bytes, size_t count) {
  uint32_t c = ~crc;
  return ~(has_hardware() ? hardware(c, bytes, count) : portable(c, bytes, count));
}

int fs_open(const char *path, int flags, unsigned mode) { return open(path, flags, (mode_t)mode); }

void fs_name_thread(const char *name) { prctl(PR_SET_NAME, name); }

void fs_become_subreaper(void) { prctl(PR_SET_CHILD_SUBREAPER, 1UL); }

int fs_spawn_dependent(char *const *arguments) {
  // The child writes its errno here if it cannot execute the program.
  int report[2];
  if (pipe2(report, O_CLOEXEC) != 0) return -1;
  pid_t parent = getpid();
  pid_t child = fork();
  int code = errno;
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL);
    if (getppid() != parent) _exit(127);
    sigset_t none;
    sigemptyset(&none);
    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, &none, NULL);
    execvp(arguments[0], arguments);
    code = errno;
    _exit(write(report[1], &code, sizeof code) > 0 ? 127 : 126);
  }
  close(report[1]);
  if (child > 0 && TEMP_FAILURE_RETRY(read(report[0], &code, sizeof code)) > 0) {
    waitpid(child, NULL, 0);
    child = -1;
  }
  close(report[0]);
  errno = code;
  return child;
}

int fs_lock_whole(int fd) {
  struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
  return fcntl(fd, F_OFD_SETLK, &lock);
}

int fs_lock_shared(int fd) {
  struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
  return fcntl(fd, F_OFD_SETLK, &lock);
}

int fs_accept(int listener) { return accept4(listener, NULL, NULL, SOCK_CLOEXEC); }

int fs_epoll(void) { return epoll_create1(EPOLL_CLOEXEC); }

int fs_epoll_watch(int epoll, int fd, int reads, int writes) {
  struct epoll_event event = {.events = EPOLLONESHOT | (reads ? EPOLLIN : 0) | (writes ? EPOLLOUT : 0), .data.fd = fd};
  if (epoll_ctl(epoll, EPOLL_CTL_MOD, fd, &event) == 0) return 0;
  return errno == ENOENT ? epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) : -1;
}

int fs_epoll_wait(int epoll, int *ready, int max, int milliseconds) {
  struct epoll_event events[64];
  int count = epoll_wait(epoll, events, max < 64 ? max : 64, milliseconds);
  for (int i = 0; i < count; i++) ready[i] = events[i].data.fd;
  return count;
}

int fs_sector_size(int fd) {
  int size = 0;
  return ioctl(fd, BLKSSZGET, &size) < 0 ? -1 : size;
}

int fs_reserve(int fd, uint64_t count) { return fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)count); }

int fs_allocate(int fd, uint64_t offset, uint64_t count) { return fallocate(fd, 0, (off_t)offset, (off_t)count); }

int fs_exchange(const char *one, const char *other) {
  return renameat2(AT_FDCWD, one, AT_FDCWD, other, RENAME_EXCHANGE);
}

int64_t fs_file_system_magic(const char *path) {
  struct statfs system;
  return statfs(path, &system) < 0 ? -1 : (int64_t)system.f_type;
}

int fs_signalfd(const void *mask) { return signalfd(-1, (const sigset_t *)mask, SFD_CLOEXEC); }
int fs_processor(void) { return sched_getcpu(); }
int fs_eventfd(void) { return eventfd(0, EFD_CLOEXEC); }

// glibc's first arena grows with the program break. Each other one consists of reservations of 64 MiB that are aligned to their size.
enum { HUGE_PAGE_BYTES = 2 << 20, ARENA_RESERVATION_BYTES = 64 << 20 };
// Too large for the thread's cache, whose blocks may belong to other arenas, and too small for a mapping of its own.
enum { HEAP_PROBE_BYTES = 4096 };
static uintptr_t first_heap_start;

void fs_malloc_settings(int mapped_from, int trimmed_from) {
  // The first objects are the most used ones, and only aligned memory can be in a huge page. The gap is never touched.
  sbrk((intptr_t)(-(uintptr_t)sbrk(0) % HUGE_PAGE_BYTES));
  first_heap_start = (uintptr_t)sbrk(0);
  mallopt(M_MMAP_THRESHOLD, mapped_from);
  mallopt(M_TRIM_THRESHOLD, trimmed_from);
  mallopt(M_ARENA_MAX, 1);
}

void fs_malloc_trim(void) { malloc_trim(0); }

void fs_malloc_usage(size_t *bytes, size_t *free_bytes) {
  struct mallinfo2 info = mallinfo2();
  *bytes = info.arena + info.hblkhd;
  *free_bytes = info.fordblks;
}

struct fs_addresses fs_malloc_heap(void) {
  void *probe = malloc(HEAP_PROBE_BYTES);
  uintptr_t address = (uintptr_t)probe, program_break = (uintptr_t)sbrk(0);
  free(probe);
  if (!address || !first_heap_start) return (struct fs_addresses){0, 0};
  if (address < program_break) return (struct fs_addresses){first_heap_start, program_break};
  uintptr_t reservation = address - address % ARENA_RESERVATION_BYTES;
  return (struct fs_addresses){reservation, reservation + ARENA_RESERVATION_BYTES};
}

// The first object that is reported is the program.
static int find_code(struct dl_phdr_info *object, size_t size, void *result) {
  (void)size;
  for (int index = 0; index < object->dlpi_phnum; index++) {
    const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
    uintptr_t start = object->dlpi_addr + segment->p_vaddr;
    if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X))
      *(struct fs_addresses *)result = (struct fs_addresses){start, start + segment->p_memsz};
  }
  return 1;
}

struct fs_addresses fs_program_code(void) {
  struct fs_addresses code = {0, 0};
  dl_iterate_phdr(find_code, &code);
  return code;
}
