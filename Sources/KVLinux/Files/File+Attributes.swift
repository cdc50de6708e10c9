import CLinux
import Glibc

/// A file's extended attributes (xattr(7)).
extension File {
  /// Removes an extended attribute, if the file has it (fremovexattr(2)).
  package func removeAttribute(_ name: String) throws(SystemError) {
    do throws(SystemError) {
      _ = try systemCall("fremovexattr") { clinux_remove_attribute(descriptor.number, name) }
    } catch  where error.code == ENODATA || error.code == EOPNOTSUPP {
    }
  }

  /// Sets an extended attribute (fsetxattr(2)).
  package func setAttribute(_ name: String, _ value: [UInt8]) throws(SystemError) {
    _ = try systemCall("fsetxattr") { clinux_set_attribute(descriptor.number, name, value, value.count) }
  }

  /// Returns an extended attribute, or nil if it is missing or longer than `bytesMax`.
  package func attribute(_ name: String, bytesMax: Int) throws(SystemError) -> [UInt8]? {
    // Try a stack buffer first: nearly all attributes are short, and most are absent.
    var short = InlineArray<128, UInt8>(repeating: 0)
    var span = short.mutableSpan
    var bytes = span.mutableBytes
    do throws(SystemError) {
      return try attribute(name, in: &bytes, bytesMax: bytesMax)
    } catch  where error.code == ERANGE {
      var long = [UInt8](repeating: 0, count: bytesMax)
      do throws(SystemError) {
        return try long.withMutableBytes { bytes throws(SystemError) in
          try attribute(name, in: &bytes, bytesMax: bytesMax)
        }
      } catch  where error.code == ERANGE {
        return nil
      }
    }
  }

  private func attribute(
    _ name: String, in buffer: inout MutableRawSpan, bytesMax: Int
  ) throws(SystemError) -> [UInt8]? {
    do throws(SystemError) {
      let count = try buffer.withUnsafeMutableBytes { buffer throws(SystemError) in
        try systemCall("fgetxattr") {
          clinux_get_attribute(descriptor.number, name, buffer.baseAddress, min(buffer.count, bytesMax))
        }
      }
      return [UInt8](copying: buffer.bytes.extracting(first: count))
    } catch  where error.code == ENODATA || error.code == EOPNOTSUPP {
      return nil
    }
  }
}
