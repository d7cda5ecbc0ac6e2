/// Returns whether a Linux errno means that the disk or a quota is full (ENOSPC, EDQUOT). Unlike other disk errors,
/// this condition is temporary and the operation can be retried.
package func isOutOfSpace(_ errno: Int32) -> Bool { errno == 28 || errno == 122 }
