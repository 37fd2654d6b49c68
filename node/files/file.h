#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "modules.h"

namespace starling::files {

// The content of a regular file. Pipes and devices are refused, because they may have no end.
//
// key     the configuration key or option of the path, for messages
// Errors  ConfigError "KEY: cannot read PATH: REASON".
std::string read_text_file(const std::string& path, const std::string& key,
                           std::uint64_t max_bytes);

// "xxh3:<16 hex digits>:<bytes>" for the content of a file. Reads it piece by piece.
//
// Errors  as read_text_file().
std::string file_digest(const std::string& path, const std::string& key);
// The same for data, which may be a folder or a pattern of parts. A node reads only some of these,
// so the digest covers only the name, the size and the first bytes of each part.
std::string data_digest(const std::string& path, const std::string& key);

// Replaces a file by the parts, one after the other. At every moment `path` holds the old file or
// the complete new one, even after a power failure. Other users cannot read it: it may be a model.
//
// Errors  RunError "cannot write PATH: REASON". The temporary file is removed.
void write_file_atomically(const std::string& path,
                           std::span<const std::span<const std::byte>> parts);
void write_file_atomically(const std::string& path, std::string_view text);

// Writes all bytes, also when the kernel accepts only a part of them at a time.
//
// Errors  RunError "cannot write PATH: REASON".
void write_all(int descriptor, std::span<const std::byte> bytes, const std::string& path);

// Throws RunError "cannot write PATH: REASON" for this errno.
[[noreturn]] void throw_write_error(const std::string& path, int error_number);

// PATH.NUMBER.tmp, with a random number: the processes of containers that share a folder often have
// the same id.
std::string temporary_name(const std::string& path);

}  // namespace starling::files
