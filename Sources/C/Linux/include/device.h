// System calls for raw devices and registered memory, for the targets Ring and Volume.
#pragma once
#include <stddef.h>
#include <stdint.h>

/// pwritev2(2) of one buffer, with RWF_ flags: a byte count, or -1 and errno.
long fs_write_with_flags(int fd, const void *bytes, size_t count, uint64_t offset, int flags);

/// How many bytes the process may lock in memory: RLIMIT_MEMLOCK, or UINT64_MAX with CAP_IPC_LOCK.
uint64_t fs_lockable_bytes(void);

/// The size of a block device in bytes (BLKGETSIZE64), or -1 and errno.
int64_t fs_device_bytes(int fd);

/// Splits a device number.
unsigned fs_device_major(uint64_t number);
unsigned fs_device_minor(uint64_t number);

/// The ID of the NVMe namespace behind a block or character device, or -1 and errno.
int fs_nvme_namespace(int fd);

/// The metadata bytes per logical block of a namespace (Identify Namespace), or -1 and errno.
int fs_nvme_metadata_bytes(int fd, uint32_t nsid);
