#define _GNU_SOURCE
#include "device.h"
#include <errno.h>
#include <linux/capability.h>
#include <linux/fs.h>
#include <linux/nvme_ioctl.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

long fs_write_with_flags(int fd, const void *bytes, size_t count, uint64_t offset, int flags) {
  struct iovec part = {(void *)bytes, count};
  return pwritev2(fd, &part, 1, (off_t)offset, flags);
}

uint64_t fs_lockable_bytes(void) {
  struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
  struct __user_cap_data_struct sets[2] = {{0}};
  if (syscall(SYS_capget, &header, sets) == 0 && sets[0].effective & 1u << CAP_IPC_LOCK) return UINT64_MAX;
  struct rlimit limit;
  return getrlimit(RLIMIT_MEMLOCK, &limit) == 0 ? limit.rlim_cur : 0;
}

int64_t fs_device_bytes(int fd) {
  uint64_t bytes = 0;
  return ioctl(fd, BLKGETSIZE64, &bytes) < 0 ? -1 : (int64_t)bytes;
}

unsigned fs_device_major(uint64_t number) { return major(number); }
unsigned fs_device_minor(uint64_t number) { return minor(number); }

int fs_nvme_namespace(int fd) { return ioctl(fd, NVME_IOCTL_ID); }

// The offsets are those of the Identify Namespace data structure in the NVM Command Set Specification.
int fs_nvme_metadata_bytes(int fd, uint32_t nsid) {
  _Alignas(4096) uint8_t data[4096] = {0};
  struct nvme_admin_cmd identify = {.opcode = 6, .nsid = nsid, .addr = (uintptr_t)data, .data_len = sizeof data};
  int status = ioctl(fd, NVME_IOCTL_ADMIN_CMD, &identify);
  if (status > 0) errno = EIO;
  if (status != 0) return -1;
  unsigned flbas = data[26];
  const uint8_t *format = data + 128 + 4 * ((flbas & 0x0F) | (flbas & 0x60) >> 1);
  return format[0] | format[1] << 8;
}
