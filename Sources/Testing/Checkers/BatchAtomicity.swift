/// Checks that a batch that writes one value to every key of a group is visible entirely or not at all.
///
/// - Parameters:
///   - group: Keys that are only written together, by batches that give them all one unique value or delete them all.
///   - values: The result of one snapshot read (a scan page, or a lookup within a shard), in the order of `group`.
///     Nil means that there is no row.
package func checkBatchAtomicity(group: [String], values: [UInt64?]) -> Violation? {
  precondition(group.count == values.count, "a value for every key")
  guard let other = values.firstIndex(where: { $0 != values[0] }) else { return nil }
  return Violation(
    rule: "BatchAtomicity",
    detail: "one read saw \(shown(values[0])) at \"\(group[0])\" and \(shown(values[other])) at \"\(group[other])\"")
}

private func shown(_ value: UInt64?) -> String { value.map { "value \($0)" } ?? "no row" }
