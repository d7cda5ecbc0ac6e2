import Glibc

/// A failed system call. Higher layers do not use `errno`; they display this value or test its properties.
package struct SystemError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The name of the system call, such as `open` or `bind`.
  package let call: String
  /// The path or address that the call operated on.
  package let subject: String
  package let code: Int32

  package init(_ call: String, _ subject: String, code: Int32 = errno) {
    self.call = call
    self.subject = subject
    self.code = code
  }

  package var isMissing: Bool { code == ENOENT }
  package var exists: Bool { code == EEXIST }
  package var isFull: Bool { code == ENOSPC || code == EDQUOT }
  /// Another process holds the lock.
  package var isInUse: Bool { call == "lock" && (code == EAGAIN || code == EACCES) }
  package var isAddressInUse: Bool { code == EADDRINUSE }
  package var isAddressUnknown: Bool { code == EADDRNOTAVAIL }

  package var description: String {
    if isInUse { return "\(subject) is in use by another process" }
    return "\(subject): \(systemText(code)) (\(call))"
  }
}

/// Returns the system's description of an errno, such as `No such file or directory`.
package func systemText(_ code: Int32) -> String {
  guard let text = strerror(code) else { return "error \(code)" }
  return String(cString: text)
}
