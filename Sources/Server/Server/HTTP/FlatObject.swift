import FSAPI
import FSEncoding

/// A JSON object with string values, as used by administrative calls: `{"kind":"token","serial":"12"}`. Unknown and
/// duplicate names are rejected. Not used for rows.
struct FlatObject {
  private var fields: [(name: String, value: String)] = []

  subscript(name: String) -> String? { fields.first { $0.name == name }?.value }

  /// A field in `nullable` may be null, which is the same as leaving it out.
  init(_ bytes: UnsafeRawBufferPointer, names: [String], nullable: [String] = []) throws(Problem) {
    let expected = "The body must be a JSON object with string values"
    let object: JSONValue
    do throws(JSONError) { object = try JSONValue(parsing: bytes).withBoundedMarks } catch {
      throw Problem(error.kind == .duplicateName ? .invalidArgument : .invalidJSON, "\(expected); it is \(error.text).")
    }
    guard case .object(let members) = object else { throw Problem(.invalidJSON, "\(expected).") }
    for member in members {
      guard names.contains(member.name) else {
        throw Problem(
          .invalidArgument, "Unknown field `\(member.name)`; this call takes \(names.joined(separator: ", ")).")
      }
      if case .null = member.value, nullable.contains(member.name) { continue }
      guard case .string(let value) = member.value else {
        throw Problem(.invalidJSON, "\(expected); `\(member.name)` is not a string.")
      }
      fields.append((member.name, value))
    }
  }
}
