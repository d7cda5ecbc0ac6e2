// FSFindings has the rules that name what blocks writers, holds back garbage collection or nears a limit
// (Docs/Decisions/0112). They are a pure function of the nodes' reports, so two programs can apply them:
//
//                         ┌─ GET /v1/diagnostics ─► fscluster ─► WorkloadRules ─► doctor
//     WorkloadReport ─────┤
//     of each node        └─ peer messages ───────► any node ──► WorkloadRules ─► GET /v1/warnings ─► status, console
//
// Invariant: a finding contains row data only if the reports were requested with keys.
