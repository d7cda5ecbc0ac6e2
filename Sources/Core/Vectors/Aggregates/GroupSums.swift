/// An exact sum of integers or decimals for each group.
///
/// A sum has 128 bits, and the largest scale that any of its values shows, as in PostgreSQL. Values of one scale cannot make it
/// overflow. If values of very different scales would, they are rejected, and the caller adds them with arbitrary precision.
package final class GroupSums {
  package struct Sum: BitwiseCopyable, Equatable {
    package var coefficient: Int128
    /// From 0 to `ScaledDecimal.scaleMax`.
    package var scale: Int

    package init(coefficient: Int128, scale: Int) {
      self.coefficient = coefficient
      self.scale = scale
    }

    /// The state of a group without values.
    fileprivate static var empty: Sum { Sum(coefficient: 0, scale: -1) }
  }

  private var sums = TrivialList<Sum>()

  package init() {}

  /// Nil if the group has no value.
  package subscript(group: Int) -> Sum? { sums[group].scale < 0 ? nil : sums[group] }

  /// Creates the states of new groups.
  package func extend(toGroups count: Int) { sums.fill(to: count, with: .empty) }

  /// Adds the values that are not null, and sets `rejected` to the rows that it could not add.
  package func add(_ values: ColumnView, groups: Selection, rejected: Selection) {
    precondition(values.type == .integer || values.type == .decimal, "only exact numbers have exact sums")
    let states = GroupStates(sums, groups, for: values)
    rejected.removeAll()
    for row in 0..<groups.count {
      let state = states[row]
      let mark = values.marks?[row] ?? 0
      if mark == 0, state.pointee.scale == values.scale {
        let (total, overflows) = state.pointee.coefficient.addingReportingOverflow(Int128(values.words[row]))
        if overflows { rejected.append(row) } else { state.pointee.coefficient = total }
      } else if mark != ColumnView.nullMark {
        let value = Sum(coefficient: Int128(values.coefficient(at: row)), scale: values.scale(at: row))
        if !Self.add(value, to: &state.pointee) { rejected.append(row) }
      }
    }
  }

  /// Adds one value or a partial sum. Returns false, and changes nothing, if the sum would overflow.
  package func add(_ sum: Sum, to group: Int) -> Bool {
    precondition(sum.scale >= 0 && sum.scale <= ScaledDecimal.scaleMax, "the scale is that of a typed decimal")
    return Self.add(sum, to: &sums[group])
  }

  package func reset() { sums.reset() }

  @inline(never) private static func add(_ value: Sum, to state: inout Sum) -> Bool {
    guard state.scale >= 0 else {
      state = value
      return true
    }
    let coarse = value.scale < state.scale ? value : state
    let fine = value.scale < state.scale ? state : value
    var aligned = coarse.coefficient
    if coarse.scale < fine.scale, aligned != 0 {
      let product = aligned.multipliedReportingOverflow(by: Int128(ScaledDecimal.powerOfTen(fine.scale - coarse.scale)))
      guard !product.overflow else { return false }
      aligned = product.partialValue
    }
    let (total, overflows) = aligned.addingReportingOverflow(fine.coefficient)
    guard !overflows else { return false }
    state = Sum(coefficient: total, scale: fine.scale)
    return true
  }
}
