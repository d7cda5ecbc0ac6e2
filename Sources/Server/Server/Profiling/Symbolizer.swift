import FSCProfiler
import FSRing
import Glibc

/// Finds the names of the functions that contain code addresses of this process. It reads files, and so it blocks.
enum Symbolizer {
  private static let nameBytesMax = 2048
  private static let shownCharactersMax = 300

  /// Returns a name for each address that is in a loaded file. An address without a symbol is named after its library,
  /// or, in a stripped program, after its position in the file.
  static func names(of addresses: Set<UInt>) -> [UInt: String] {
    var names: [UInt: String] = [:]
    var inProgram: [(inFile: UInt64, inMemory: UInt)] = []
    for address in addresses {
      var location = fs_location()
      guard fs_locate(address, &location) != 0 else { continue }
      if let library = location.library {
        let file = String(cString: library).split(separator: "/").last ?? ""
        names[address] = location.symbol.map { demangled(String(cString: $0)) } ?? "[\(file)]"
      } else {
        inProgram.append((UInt64(location.address), address))
      }
    }
    inProgram.sort { $0.inFile < $1.inFile }
    // This path leads to the running program even after an upgrade has replaced its file.
    let found = (try? functions(containing: inProgram.map(\.inFile), in: File("/proc/self/exe", .read))) ?? [:]
    for (inFile, inMemory) in inProgram {
      names[inMemory] = found[inFile] ?? "[filestored+0x\(String(inFile, radix: 16))]"
    }
    return names
  }

  private static func demangled(_ name: String) -> String {
    let text = fs_demangle(name)
    defer { free(text) }
    return String((text.map { String(cString: $0) } ?? name).prefix(shownCharactersMax))
  }

  /// Looks up sorted addresses in the symbol table of an ELF64 file. The table is read in parts, to save memory. The
  /// offsets are those of `Elf64_Ehdr`, `Elf64_Shdr` and `Elf64_Sym` in elf(5).
  private static func functions(containing addresses: [UInt64], in file: borrowing File) throws(SystemError)
    -> [UInt64: String]
  {
    let (sectionBytes, symbolBytes, symbolTableType, functionType) = (64, 24, UInt32(2), UInt8(2))
    let header = try read(file, at: 0, count: 64)
    let sections = try read(file, at: header.field(40), count: Int(header.field(60) as UInt16) * sectionBytes)
    let starts = stride(from: 0, to: sections.count, by: sectionBytes)
    guard let table = starts.first(where: { sections.field($0 + 4) == symbolTableType }) else { return [:] }
    let strings: UInt64 = sections.field(Int(sections.field(table + 40) as UInt32) * sectionBytes + 24)
    let (tableStart, tableBytes): (UInt64, UInt64) = (sections.field(table + 24), sections.field(table + 32))

    var names: [UInt64: String] = [:]
    let part = UnsafeMutableRawBufferPointer.allocate(byteCount: 4096 * symbolBytes, alignment: 8)
    defer { part.deallocate() }
    // No address is in this range. Consecutive symbols are mostly neighbors, so few need a search.
    var gapStart: UInt64 = 0
    var gapEnd: UInt64 = 0
    for offset in stride(from: 0, to: tableBytes, by: part.count) {
      let count = min(try file.read(into: part, at: tableStart + offset), Int(tableBytes - offset))
      for number in 0..<count / symbolBytes {
        let symbol = number * symbolBytes
        guard part[symbol + 4] & 15 == functionType else { continue }
        let start = part.loadUnaligned(fromByteOffset: symbol + 8, as: UInt64.self)
        let end = start + part.loadUnaligned(fromByteOffset: symbol + 16, as: UInt64.self)
        if start >= gapStart, end <= gapEnd { continue }
        let first = index(of: start, in: addresses)
        gapStart = first > 0 ? addresses[first - 1] + 1 : 0
        gapEnd = first < addresses.count ? addresses[first] : .max
        guard end > gapEnd else { continue }
        let nameOffset = part.loadUnaligned(fromByteOffset: symbol, as: UInt32.self)
        let bytes = try read(file, at: strings + UInt64(nameOffset), count: nameBytesMax)
        let name = demangled(String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self))
        for address in addresses[first..<index(of: end, in: addresses)] { names[address] = name }
      }
    }
    return names
  }

  /// Returns `count` bytes, with zeros for those after the end of the file.
  private static func read(_ file: borrowing File, at offset: UInt64, count: Int) throws(SystemError) -> [UInt8] {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 8)
    defer { buffer.deallocate() }
    buffer.initializeMemory(as: UInt8.self, repeating: 0)
    _ = try file.read(into: buffer, at: offset)
    return Array(buffer)
  }

  /// Returns the index of the first address that is at least `address`.
  private static func index(of address: UInt64, in sorted: [UInt64]) -> Int {
    var (low, high) = (0, sorted.count)
    while low < high {
      let middle = (low + high) / 2
      if sorted[middle] < address { low = middle + 1 } else { high = middle }
    }
    return low
  }
}

extension [UInt8] {
  fileprivate func field<Value: FixedWidthInteger & BitwiseCopyable>(_ offset: Int) -> Value {
    withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Value.self) }
  }
}
