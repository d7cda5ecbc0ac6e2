extension OptionSet where Element == Self, RawValue: FixedWidthInteger {
  /// Replaces the standard library's initializer, which the compiler does not inline. That one builds an array at run time, even for `[]`.
  @inlinable @inline(__always) package init(arrayLiteral members: Self...) {
    var bits: RawValue = 0
    for position in 0..<members.count { bits |= members[position].rawValue }
    self.init(rawValue: bits)
  }
}
