import FSPrimitives

// The sequential model that histories are checked against: one key as a versioned register.

/// The state of the register between two operations.
///
/// A write with unknown outcome leaves an unreported version, which is bound by the first operation that reports it.
/// Until then, the version is only known to be above `floor`, because versions increase.
struct RegisterState: Hashable, Sendable {
  var isPresent = false
  /// The value; 0 when absent.
  var value: UInt64 = 0
  /// The version, or zero if it is unknown or the row is absent.
  var version = Timestamp.zero
  /// The highest version known to have been assigned.
  var floor = Timestamp.zero

  /// Returns the state after `call` received the given reply, or nil if that reply is impossible.
  func after(_ call: Call, returning reply: CallResult) -> RegisterState? {
    switch (call, reply) {
    case (.get, .found(let value, let version)):
      return isPresent && self.value == value ? bound(to: version) : nil
    case (.get, .notFound), (.delete(.always), .notFound), (.delete(.ifPresent), .notFound),
      (.delete(.ifVersion), .notFound), (.put(_, .ifPresent), .notFound), (.put(_, .ifVersion), .notFound):
      return isPresent ? nil : self
    case (.put(let value, .always), .created(let version)), (.put(let value, .ifAbsent), .created(let version)):
      return isPresent ? nil : written(value, version)
    case (.put(_, .ifAbsent), .replaced):
      return nil
    case (.put(let value, let condition), .replaced(let version)):
      return isPresent ? meeting(condition)?.written(value, version) : nil
    case (.delete(let condition), .deleted):
      return isPresent ? meeting(condition)?.erased() : nil
    case (.put(_, let condition), .conditionFailed(let witness)),
      (.delete(let condition), .conditionFailed(let witness)):
      return failing(condition, witness)
    default:
      return nil
    }
  }

  /// Returns the state after `call` took effect without a reply, or nil if it would change nothing.
  func afterUnknown(_ call: Call) -> RegisterState? {
    switch call {
    case .get: nil
    case .put(let value, let condition): meeting(condition)?.written(value, nil)
    case .delete(let condition): isPresent ? meeting(condition)?.erased() : nil
    }
  }

  /// Returns whether nothing was written since `earlier`. The version may have become known in the meantime.
  func isSameRow(as earlier: RegisterState) -> Bool {
    isPresent == earlier.isPresent && value == earlier.value
      && (version == earlier.version || earlier.version == .zero)
  }

  /// Returns this state with its version bound to `reported`, or nil if they conflict.
  private func bound(to reported: Timestamp?) -> RegisterState? {
    guard let reported else { return self }
    if version != .zero { return version == reported ? self : nil }
    guard reported > floor else { return nil }
    var next = self
    next.version = reported
    next.floor = reported
    return next
  }

  /// Returns this state if `condition` holds, otherwise nil.
  private func meeting(_ condition: Condition) -> RegisterState? {
    switch condition {
    case .always: self
    case .ifAbsent: isPresent ? nil : self
    case .ifPresent: isPresent ? self : nil
    case .ifVersion(let wanted): isPresent ? bound(to: wanted) : nil
    }
  }

  /// Returns this state if `condition` fails and `witness` matches, otherwise nil. An unknown version may differ from
  /// any given version. That inequality is not remembered, so the model is slightly lenient.
  private func failing(_ condition: Condition, _ witness: Witness) -> RegisterState? {
    switch condition {
    case .always: return nil
    case .ifAbsent: if !isPresent { return nil }
    case .ifPresent: if isPresent { return nil }
    case .ifVersion(let wanted):
      if isPresent, version == wanted { return nil }
      if witness == .version(wanted) { return nil }
    }
    switch witness {
    case .unreported: return self
    case .absent: return isPresent ? nil : self
    case .version(let reported): return isPresent ? bound(to: reported) : nil
    }
  }

  private func written(_ value: UInt64, _ reported: Timestamp?) -> RegisterState? {
    guard let reported else { return RegisterState(isPresent: true, value: value, version: .zero, floor: floor) }
    guard reported > floor else { return nil }
    return RegisterState(isPresent: true, value: value, version: reported, floor: reported)
  }

  private func erased() -> RegisterState { RegisterState(floor: floor) }
}

extension RegisterState: CustomStringConvertible {
  var description: String {
    if !isPresent { return "no row" }
    return version == .zero ? "\(value) at an unreported version above \(floor)" : "\(value) at version \(version)"
  }
}

extension CallResult {
  /// The version that the register had or was assigned when this operation took effect, or zero if the reply has none.
  /// These versions never decrease along a valid order.
  var reportedVersion: Timestamp {
    switch self {
    case .found(_, let version?), .created(let version?), .replaced(let version?),
      .conditionFailed(.version(let version)):
      version
    default: .zero
    }
  }

  /// The version assigned to a write, if reported.
  var assignedVersion: Timestamp? {
    switch self {
    case .created(let version), .replaced(let version): version
    default: nil
    }
  }
}
