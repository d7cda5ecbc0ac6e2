/// Bounds the taxicab distance, which a rotation would change.
///
/// Each element is rounded to one of 256 steps between the value's least and greatest one. By the triangle inequality, the value's
/// distance is at least that of the rounded value, minus the sum of the rounding errors. This bound is certain.
enum ByteCode {
  /// The least element, the step and the error.
  private static var trailerBytes: Int { 12 }
  private static var laneCount: Int { 8 }

  /// Returns the code without its tag.
  static func encode(_ value: EmbeddingView, _ format: CodeFormat) -> [UInt8]? {
    let elements = elements(of: value, format)
    guard let least = elements.min(), let greatest = elements.max() else { return nil }
    let step = (greatest - least) / 255
    var code: [UInt8] = []
    var error = 0.0
    for element in elements {
      let level: Float = step > 0 ? min(255, ((element - least) / step).rounded()) : 0
      code.append(UInt8(level))
      error += (Double(element) - Double(least + level * step)).magnitude
    }
    code.append(float: least)
    code.append(float: step)
    code.append(float: Float(error).nextUp)
    return code
  }

  /// The dimensions of a large sparse embedding are added up in buckets, with random signs. That never increases a distance.
  private static func elements(of value: EmbeddingView, _ format: CodeFormat) -> [Float] {
    var elements = [Float](repeating: 0, count: format.width)
    for position in 0..<value.count {
      let element = value.value(at: position)
      let index = value.index(at: position)
      if format.isProjected {
        let hash = CodeFormat.hash(index)
        elements[Int(hash >> 32) % elements.count] += hash & 1 == 0 ? element : -element
      } else if index < elements.count {
        elements[index] = element
      }
    }
    return elements
  }

  /// Returns a query as `bound` reads it: its elements.
  static func prepare(_ query: EmbeddingView, _ format: CodeFormat) -> [UInt8] {
    elements(of: query, format).withUnsafeBytes { [UInt8]($0) }
  }

  static func codeBytes(queryBytes: Int) -> Int? { queryBytes >= 4 ? queryBytes / 4 + trailerBytes : nil }

  /// The query has `count` elements.
  static func bound(of code: UnsafeRawPointer, from query: UnsafeRawPointer, count: Int) -> Double {
    let least = code.loadUnaligned(fromByteOffset: count, as: Float.self)
    let step = code.loadUnaligned(fromByteOffset: count + 4, as: Float.self)
    let error = code.loadUnaligned(fromByteOffset: count + 8, as: Float.self)
    @inline(__always) func term(_ position: Int) -> Float {
      let level = Float(code.load(fromByteOffset: position, as: UInt8.self))
      return (query.loadUnaligned(fromByteOffset: 4 &* position, as: Float.self) - (least + level * step)).magnitude
    }
    var sums = SIMD8<Float>.zero
    for group in 0..<count / laneCount {
      for lane in 0..<laneCount { sums[lane] += term(laneCount &* group &+ lane) }
    }
    var total: Float = 0
    for lane in 0..<laneCount { total += sums[lane] }
    for position in count / laneCount * laneCount..<count { total += term(position) }
    return Double(total) * (1 - CodeFormat.slack) - Double(error)
  }
}
