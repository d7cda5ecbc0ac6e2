// Where instructions and allocations are counted. See Tests/Budgets/Program/Budgets.swift.
#pragma once
#include <stdint.h>

/// Calls `fork`, which Swift does not import.
int fs_budget_fork(void);

/// Starts callgrind's instrumentation. Until then, the program runs many times faster.
void fs_budget_instrument(void);

/// Calls `work(context)`. callgrind counts from the entry of this function to its return (--toggle-collect=fs_budget_counted);
/// allocations are counted here instead, because callgrind counts calls even while collection is off.
void fs_budget_counted(void (*work)(void *context), void *context);

/// Returns the number of allocations and reallocations inside `fs_budget_counted`.
uint64_t fs_budget_allocations(void);
