// The static files of the web console, embedded in the program (Docs/Decisions/0063).

#pragma once

/// Returns the text of a file as a NUL-terminated constant, or NULL if there is no such file. `path` is relative to
/// the folder Static.
const unsigned char *_Nullable fs_console_file(const char *_Nonnull path);
