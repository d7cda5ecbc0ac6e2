/// A count for each group.
///
/// Here and in the other states of aggregates, groups are numbered from 0, and `groups` has the group of each row of the column.
package final class GroupCounts {
  private var counts = TrivialList<Int64>()

  package init() {}

  package subscript(group: Int) -> Int64 { counts[group] }

  /// Creates the states of new groups.
  package func extend(toGroups count: Int) { counts.fill(to: count, with: 0) }

  /// Counts all rows.
  package func addRows(groups: Selection) {
    let states = GroupStates(counts, groups)
    for row in 0..<groups.count { states[row].pointee &+= 1 }
  }

  /// Counts the values that are not null.
  package func addValues(_ values: ColumnView, groups: Selection) {
    guard let marks = values.marks else { return addRows(groups: groups) }
    let states = GroupStates(counts, groups, for: values)
    for row in 0..<groups.count where marks[row] != ColumnView.nullMark { states[row].pointee &+= 1 }
  }

  package func add(_ amount: Int64, to group: Int) { counts[group] += amount }

  package func reset() { counts.reset() }
}

/// Finds the state of each row's group. It is valid until the states or the groups change.
struct GroupStates<State: BitwiseCopyable> {
  private let states: UnsafeMutablePointer<State>
  private let stateCount: UInt
  private let groups: UnsafeMutablePointer<Int>

  init(_ states: borrowing TrivialList<State>, _ groups: Selection) {
    self.states = states.base
    stateCount = UInt(states.count)
    self.groups = groups.resize(to: groups.count)
  }

  init(_ states: borrowing TrivialList<State>, _ groups: Selection, for values: ColumnView) {
    precondition(values.count >= groups.count && !values.isConstant, "the column has a value for each row")
    self.init(states, groups)
  }

  /// The caller checks that the row exists.
  @inline(__always) subscript(row: Int) -> UnsafeMutablePointer<State> {
    let group = groups[row]
    precondition(UInt(bitPattern: group) < stateCount, "the group has a state")
    return states + group
  }
}
