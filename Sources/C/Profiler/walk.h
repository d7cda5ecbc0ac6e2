// The stack walk that the profiler and the crash report share.
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <ucontext.h>

// Stores up to FS_PROFILE_DEPTH_MAX code addresses of the interrupted thread, innermost first, and returns their number.
// It is async-signal-safe, and does not fault on a damaged stack.
size_t fs_walk_stack(const ucontext_t *context, uintptr_t *frames);
