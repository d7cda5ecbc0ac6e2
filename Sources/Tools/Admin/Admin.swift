// Admin holds what `fscluster` and its libraries (Backup, Import and Inspect) have in common.
//
// - `CommandError` is the failure of a command: a message, a hint and an exit code.
// - `Console`, `Pretty` and `ProgressMeter` write for the operator. Results go to standard output, and everything else to
//   standard error.
// - `Cluster` is a blocking API client that reports failures as `CommandError`. `Responses.swift` has the responses that several
//   commands decode.
// - `RowPage`, `RowReader` and `RowOutput` read and print the rows of a scan.
// - `Files` and `String+Formatting.swift` supply what FoundationEssentials lacks. No module of `fscluster` imports Foundation.
//
// It does not parse command lines, and does not depend on Node.
