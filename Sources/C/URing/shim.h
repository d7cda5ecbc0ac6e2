#pragma once
#include <features.h> // before liburing's own _XOPEN_SOURCE, so that its types agree with those of Glibc
#include <liburing.h>
#include <linux/nvme_ioctl.h>
#include <string.h>
#include <sys/ioctl.h>

/// Prepares an NVMe I/O command whose dwords 10 and 11 are `block`. The entry must have 128 bytes.
static inline void fs_uring_prep_nvme(struct io_uring_sqe *entry, int fd, __u8 opcode, __u32 nsid, const void *bytes,
                                      __u32 count, __u64 block, __u32 dword12) {
  struct nvme_uring_cmd command = {
      .opcode = opcode, .nsid = nsid, .addr = (__u64)(uintptr_t)bytes, .data_len = count,
      .cdw10 = (__u32)block, .cdw11 = (__u32)(block >> 32), .cdw12 = dword12};
  io_uring_prep_rw(IORING_OP_URING_CMD, entry, fd, NULL, 0, 0);
  entry->cmd_op = NVME_URING_CMD_IO;
  memcpy((char *)entry + __builtin_offsetof(struct io_uring_sqe, cmd), &command, sizeof command);
}

/// Prepares a multishot receive into the provided buffers of `group`.
static inline void fs_uring_prep_receive_many(struct io_uring_sqe *entry, int fd, __u16 group) {
  io_uring_prep_recv_multishot(entry, fd, NULL, 0, 0);
  entry->flags |= IOSQE_BUFFER_SELECT;
  entry->buf_group = group;
}

/// Makes a prepared read or write use the registered buffer `index`.
static inline void fs_uring_use_buffer(struct io_uring_sqe *entry, __u16 index) {
  entry->opcode = entry->opcode == IORING_OP_READ ? IORING_OP_READ_FIXED : IORING_OP_WRITE_FIXED;
  entry->buf_index = index;
}

/// Makes a prepared operation use the registered file `slot`.
static inline void fs_uring_use_file(struct io_uring_sqe *entry, int slot) {
  entry->fd = slot;
  entry->flags |= IOSQE_FIXED_FILE;
}
