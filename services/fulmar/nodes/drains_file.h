#ifndef FULMAR_FULMAR_DRAINS_FILE_H_
#define FULMAR_FULMAR_DRAINS_FILE_H_

#include <string>

#include "services/common/files/files.h"
#include "services/index/drains.h"

namespace fulmar {

// Versions 0.2.0 and 0.3.0 keep the drains in this file of a broker's data folder, and not in its log. A leader appends
// what its log lacks of them. Servers only read the file.
inline std::string DrainedShardsPath(const std::string& data) { return data + "/drained-shards"; }

// Passes over damaged lines, which the other brokers have, too.
index::Drains ReadDrainsFile(common::Files& files, const std::string& data);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_DRAINS_FILE_H_
