/// The least or the greatest value of each group, for all types whose values are words.
///
/// Equal values can look different, such as 1.0 and 1.00, or 0 and -0. The later one is kept, as in PostgreSQL.
package final class GroupExtremes {
  package struct Value: BitwiseCopyable, Equatable {
    /// As in a column. For a decimal, the coefficient at `scale`.
    package var word: Int64
    /// The scale that a decimal shows, and 0 for the other types.
    package var scale: Int

    package init(word: Int64, scale: Int) {
      self.word = word
      self.scale = scale
    }

    /// The state of a group without values.
    fileprivate static var empty: Value { Value(word: 0, scale: -1) }
  }

  private var extremes = TrivialList<Value>()
  private let isMaximum: Bool

  package init(isMaximum: Bool) { self.isMaximum = isMaximum }

  /// Nil if the group has no value.
  package subscript(group: Int) -> Value? { extremes[group].scale < 0 ? nil : extremes[group] }

  /// Creates the states of new groups.
  package func extend(toGroups count: Int) { extremes.fill(to: count, with: .empty) }

  /// Adds the values that are not null.
  package func add(_ values: ColumnView, groups: Selection) {
    precondition(!values.type.hasBytes, "the values are words")
    let states = GroupStates(extremes, groups, for: values)
    let comparesWords = values.type != .float
    // Inverting all bits reverses the order.
    let inversion: Int64 = isMaximum ? 0 : -1
    for row in 0..<groups.count {
      let state = states[row]
      let mark = values.marks?[row] ?? 0
      if mark == 0, comparesWords, state.pointee.scale == values.scale {
        let word = values.words[row]
        if word ^ inversion > state.pointee.word ^ inversion { state.pointee.word = word }
      } else if mark != ColumnView.nullMark {
        let word = mark == 0 ? values.words[row] : values.coefficient(at: row)
        add(Value(word: word, scale: values.scale - Int(mark)), of: values.type, to: &state.pointee)
      }
    }
  }

  /// Adds one value.
  package func add(_ value: Value, of type: VectorType, to group: Int) {
    precondition(value.scale >= 0 && value.scale <= ScaledDecimal.scaleMax, "the scale is that of a typed decimal")
    var state = extremes[group]
    add(value, of: type, to: &state)
    extremes[group] = state
  }

  package func reset() { extremes.reset() }

  private func add(_ value: Value, of type: VectorType, to state: inout Value) {
    guard state.scale >= 0 else {
      state = value
      return
    }
    let order =
      type == .float
      ? ScaledDecimal.compare(FloatOrder.key(value.word), scale: 0, FloatOrder.key(state.word), scale: 0)
      : ScaledDecimal.compare(value.word, scale: value.scale, state.word, scale: state.scale)
    if order == 0 || (order > 0) == isMaximum { state = value }
  }
}
