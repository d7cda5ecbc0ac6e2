import FSSQLTypes
import Glibc

/// Trigonometry in degrees. Unlike a conversion to radians, it is exact wherever the result is 0, 1/2 or 1, or their angle.
enum DegreeFunctions {
  private static var radiansPerDegree: Double { .pi / 180 }

  static func add(to table: inout FunctionTable) {
    func add(_ name: String, _ function: @escaping @Sendable (Double) -> Double) {
      table.add(name, [.float8], .float8) { call in
        let result = function(call[0].float)
        guard !result.isNaN || call[0].float.isNaN else {
          throw SQLError(.numericValueOutOfRange, "input is out of range")
        }
        // Only the odd functions without poles give a zero the sign of the argument.
        let zero: Double = ["sind", "asind", "atand"].contains(name) ? 0 * call[0].float : 0
        return .float(result == 0 ? zero : result)
      }
    }
    add("sind") { sine($0) }
    add("cosd") { cosine($0) }
    add("tand") { sine($0) / cosine($0) }
    add("cotd") { cosine($0) / sine($0) }
    add("asind") { (x: Double) in abs(x) == 0.5 ? 60 * x : asin(x) / radiansPerDegree }
    add("acosd") { (x: Double) in x == 0.5 ? 60 : x == -0.5 ? 120 : acos(x) / radiansPerDegree }
    add("atand") { atan($0) / radiansPerDegree }
    table.add("atan2d", [.float8, .float8], .float8) { .float(atan2($0[0].float, $0[1].float) / radiansPerDegree) }
  }

  /// The angle is first reduced to the first quadrant, which involves no rounding.
  private static func sine(_ degrees: Double) -> Double {
    let turn = degrees.remainder(dividingBy: 360)
    let angle: Double = min(abs(turn), 180 - abs(turn))
    let size: Double = angle == 30 ? 0.5 : sin(angle * radiansPerDegree)
    return turn < 0 ? -size : size
  }

  private static func cosine(_ degrees: Double) -> Double { sine(90 - abs(degrees.remainder(dividingBy: 360))) }
}
