// SQLPlanner: turns a syntax tree into a plan, which SQLOptimizer then improves.
//
//     Syntax.Statement ─► Binder ─► StatementPlan ─► Optimizer ─► StatementPlan
//                                   as it was written             with indexes, an order of joins and pushdown
//
// # Binding
//
// `Binder` resolves names with a `NameResolver`, gives every expression a type, chooses among the signatures of functions
// (`Overloads`), and expands views. It also collects the privileges that the statement needs and the tables that it changes, but
// checks neither: the session does that for every execution, so a plan can be reused under another role.
//
// Each column that a scan, a projection or an aggregate produces gets a `ColumnID` that is unique in the statement. An expression
// refers to columns only by these ids. It therefore stays valid when the optimizer moves it, and a subquery's reference to an
// outer query needs no special form.
//
// # Literals
//
// With a `LiteralTracker`, the binder and the optimizer treat the statement's literals as parameters whose values they know. The resulting
// `LiteralTemplate` tells whether the plan also serves a statement with other literals.
//
// - Plans/: `Plan`, `Expression`, and their form as SQL text.
// - Binder/ and Literals/: the steps above.
// - Definitions/: how the text of a view, a policy or a standard body keeps its meaning.
// - Pushdown/: the parts of a plan that shards compute.
// - PlanHints/: what hints allow for a scan, and which of them a plan follows.
// - Collations/: how expressions and plans obey collators.
// - Merge/ and Partitions/: MERGE, and the plans of partitions, which the executor requests as it reaches them.
// - Mirror/: the expressions with which the executor fills the new storage of an online rewrite.
// - Returning/: `old` and `new` in RETURNING.
// - Queries/: grouping, SEARCH and CYCLE, sampling, and the locks of subqueries, which all become ordinary nodes.
// - Routines/ and Variables/: calls of users' functions, aggregates and operators, and the variables of a routine.
// - Patterns/: keeps stored expressions at their version of regular expressions, and finds the routines that can reach one.
// - Inlining/: replaces calls of functions in SQL by their bodies.
// - Triggers/: the arguments of a trigger function, and the rules for triggers.
// - SystemColumns/: `tableoid`, `ctid`, `xmin` and `xmax`.
// - SQLJSON/: binds and prints the constructs of SQL/JSON.
// - Security/: row security policies, and the columns on which a statement needs privileges.
// - Printing/: prints stored definitions as PostgreSQL does.
//
// # Invariants
//
// 1. Planning takes no locks, and reads only the catalog and the access policy. A `PlanningContext` gives no access to rows.
// 2. A plan does not depend on the values of its statement's parameters. It depends on the session only by the database, the
//    catalog, the search path and the settings of `TypeContext`. If it depends on anything else, such as the time, it
//    `hasTransientValues` and is not cached.
// 3. Nothing changes a plan after the optimizer, so sessions on several threads can share it.
