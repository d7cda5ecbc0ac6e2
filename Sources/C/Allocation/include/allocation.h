// A per-thread cache of small blocks between the Swift runtime and malloc (Docs/Decisions/0375).
//
// It has no interface. A program that links the runtime statically enables it with the linker's options
// `--wrap=swift_slowAlloc` and `--wrap=swift_slowDealloc`.
#pragma once
