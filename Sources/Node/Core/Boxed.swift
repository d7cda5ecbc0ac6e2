/// An optional that takes eight bytes while it is nil, however large its value: most of thousands of replicas never have one.
@propertyWrapper
struct Boxed<Value> {
  private var box: [Value] = []

  init(wrappedValue: Value?) { wrappedValue.map { box = [$0] } }

  /// Costs nothing, while a nil of a large type takes its time.
  var isNil: Bool { box.isEmpty }

  var wrappedValue: Value? {
    get { box.first }
    // The value is changed in place: it is nobody else's meanwhile.
    _modify {
      var value = box.popLast()
      defer { if let value { box.append(value) } else { box = [] } }
      yield &value
    }
  }
}
