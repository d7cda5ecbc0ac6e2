import FSRing
import Testing

@Suite struct MemoryLimitTests {
  @Test func memoryIsLimitedByTheGroupAndItsAncestors() {
    #expect(
      MemoryLimit.files("0::/a/b\n")
        == ["/a/b", "/a", ""].flatMap { ["/sys/fs/cgroup\($0)/memory.max", "/sys/fs/cgroup\($0)/memory.high"] })
    #expect(
      MemoryLimit.files("9:name=systemd:/x\n4:hugetlb,memory:/c\n3:cpu,cpuacct:/d")
        == ["/c", ""].map { "/sys/fs/cgroup/memory\($0)/memory.limit_in_bytes" })
    #expect(MemoryLimit.files("").isEmpty && MemoryLimit.files("nonsense").isEmpty)
  }

  @Test func bothVersionsCanSayThatThereIsNoLimit() {
    #expect(MemoryLimit.limit("1073741824\n") == 1 << 30)
    #expect(MemoryLimit.limit("max\n") == nil && MemoryLimit.limit("9223372036854771712\n") == nil)
    #expect(MemoryLimit.limit("") == nil)
  }
}
