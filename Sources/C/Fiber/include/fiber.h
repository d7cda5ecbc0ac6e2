// The parts of fibers that Swift cannot express: switching stacks, and the state that belongs to a stack instead of a thread.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// The bounds of a stack, which grows from `highest` towards `lowest`.
struct fs_stack {
  uintptr_t lowest, highest;
  /// Set by the stack's user once it has touched pages that should not stay in memory.
  bool has_grown;
  /// The `MemoryAccount` of the SQL session that runs on the stack, if any.
  void *_Nullable memory_account;
  /// The `TrapHook` of the code that runs on the stack. NULL unless the node's setting `faults` is on.
  void *_Nullable trap_hook;
};

/// The stack on which the caller runs: that of its fiber, or else that of its thread.
///
/// It is not inline, because a compiler may reuse the address of a thread-local variable after a call that has moved the
/// fiber to another thread.
struct fs_stack *_Nonnull fs_stack_current(void);

/// The position of the calling frame. The address of a local variable will not do: sanitizers move those to the heap.
static inline uintptr_t fs_stack_position(void) { return (uintptr_t)__builtin_frame_address(0); }

/// A stack, and the registers of the code that is suspended on it.
struct fs_context;

/// Maps a stack of `bytes` above a guard region. Its pages use memory only once they are touched. NULL and errno on failure.
struct fs_context *_Nullable fs_context_create(size_t bytes);
void fs_context_destroy(struct fs_context *_Nonnull context);
bool fs_context_has_grown(const struct fs_context *_Nonnull context);

/// Makes the next `fs_context_resume` call `body`. An earlier body must have returned.
void fs_context_prepare(struct fs_context *_Nonnull context, void (*_Nonnull body)(void *_Nonnull), void *_Nonnull argument);

/// Runs the body on the calling thread until it suspends or returns.
void fs_context_resume(struct fs_context *_Nonnull context);

/// Called by the body. Returns at the next `fs_context_resume`, possibly on another thread.
void fs_context_suspend(struct fs_context *_Nonnull context);

/// Bracket code in which a trap must end the process (Docs/Decisions/0162). Sections nest, and may span suspensions. A body begins
/// inside one, so it has to leave that before any trap is contained. They are not inline, for the reason given above.
void fs_critical_enter(void);
void fs_critical_leave(void);

/// The frames that a trap's record holds at most.
#define FS_TRAP_DEPTH_MAX 64

/// Where a body was when it was abandoned.
struct fs_trap {
  /// Code addresses, innermost first.
  const uintptr_t *_Nonnull frames;
  size_t depth;
  /// The part of the stack that is in use, and stays in memory.
  size_t stack_bytes;
  void *_Nullable memory_account;
};

/// Called by the handler of a trap, with its `ucontext_t`. Returns false unless the thread is running a body outside all critical
/// sections. Otherwise the return from the handler makes `fs_context_resume` return, and the body never continues.
bool fs_context_abandon(void *_Nonnull signal_context, const uintptr_t *_Nonnull frames, size_t depth);

/// NULL unless the body has been abandoned. The context must then be neither resumed, prepared nor destroyed.
const struct fs_trap *_Nullable fs_context_trap(const struct fs_context *_Nonnull context);

/// Whether the program is linked with the address sanitizer or the thread sanitizer.
bool fs_has_sanitizer(void);
