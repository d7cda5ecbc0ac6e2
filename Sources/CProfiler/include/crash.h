// Logs the fatal signal of a process. A signal handler must not allocate or lock, so it cannot be written in Swift.
#pragma once

/// Makes SIGSEGV, SIGBUS, SIGILL, SIGTRAP, SIGFPE, SIGSYS and SIGABRT write one log line to `descriptor`, as text or as JSON.
/// The signal then takes its previous course, which ends the process. Call it once.
///
/// A thread can report the overflow of its stack only if it has an alternate signal stack.
void fs_crash_report_install(int descriptor, int is_json);
