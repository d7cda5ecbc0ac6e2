/// An optional that takes eight bytes while nil, regardless of the value's size. For state that few of thousands of
/// replicas ever have.
@propertyWrapper
package struct Boxed<Value> {
  private var box: [Value] = []

  package init(wrappedValue: Value?) { wrappedValue.map { box = [$0] } }

  /// Tests for nil without constructing an optional of a large type, which is slow.
  var isNil: Bool { box.isEmpty }

  package var wrappedValue: Value? {
    get { box.first }
    // Move the value out so that it is uniquely referenced and can be modified without a copy.
    _modify {
      var value = box.popLast()
      defer { if let value { box.append(value) } else { box = [] } }
      yield &value
    }
  }
}
