// SQLFunctions: the functions, operators, aggregates and window functions that compute a result from their arguments.
//
// Functions are data. A `FunctionTable` maps a name to its signatures, and each `Function` has parameter types, a result type,
// traits and a body. An operator is a function whose name is its symbol. To add a function, call `add` in the file of its family:
//
//     add("reverse", [.text], .text) { call in … }
//
// The binder chooses a signature and converts the arguments to its types, so a body never checks them. The traits tell the
// planner whether it may evaluate a call early, and tell the executor whether a null argument makes the result null.
//
// A body receives a `Call`, whose `FunctionContext` has the settings, the clock, memory and the check for interruptions. It cannot
// reach the transaction. The few functions that must, such as `nextval` and `pg_get_viewdef`, are in SQLSystemCatalog.
//
// - Families/: one file for each family of functions. Aggregates/: collections, ordered sets, regression, and parts for
//   users' aggregates.
// - Kernels/: versions of the most common functions and casts that compute a whole batch of typed values.
// - Patterns/: LIKE, SIMILAR TO, and regular expressions. `AutomatonMatcher` has an overview of those.
// - TextSearch/: the parser, dictionaries, matching, ranking and headlines. Extensions/: the code of the built-in extensions.
// - Templates/: the templates of `to_char`, `to_date`, `to_timestamp` and `to_number`.
// - JSON/: the functions on `json` and `jsonb`. JSONPath/: the evaluation of `jsonpath`.
// - SQLJSON/: the constructors and query functions of SQL/JSON, and JSON_TABLE.
// - Geometry/: points and polygons, and the extensions `cube` and `earthdistance`.
// - Ranges/: ranges and multiranges.
// - Scalars/: bit strings, `money`, network addresses and the other special-purpose types.
//
// # Invariants
//
// 1. A function without the traits `stable` and `volatile` depends only on its arguments and the database's locale. Indexes
//    store such results.
// 2. A body whose time grows faster than its input checks for interruptions, and one whose result can be much larger than its
//    input checks `SQLLimits` first.
// 3. A kernel gives exactly the results of its function's body, or declines the batch.
