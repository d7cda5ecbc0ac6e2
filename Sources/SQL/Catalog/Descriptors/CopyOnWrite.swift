/// A value on the heap that its copies share until one of them changes.
///
/// Copying a struct retains every reference in it. Large descriptors and scans are copied far more often than they are changed, so they
/// keep their fields here.
@usableFromInline package struct CopyOnWrite<Value> {
  /// It is changed only while it has one reference.
  @usableFromInline final class Storage {
    @usableFromInline var value: Value

    @inlinable init(_ value: Value) { self.value = value }
  }

  @usableFromInline var storage: Storage

  @inlinable package init(_ value: Value) { storage = Storage(value) }

  @inlinable package var value: Value {
    _read { yield storage.value }
    _modify {
      if !isKnownUniquelyReferenced(&storage) { storage = Storage(storage.value) }
      yield &storage.value
    }
  }

  func sharesStorage(with other: CopyOnWrite) -> Bool { storage === other.storage }
}

extension CopyOnWrite: @unchecked Sendable where Value: Sendable {}
