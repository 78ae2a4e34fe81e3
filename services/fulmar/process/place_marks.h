#ifndef FULMAR_FULMAR_PROCESS_PLACE_MARKS_H_
#define FULMAR_FULMAR_PROCESS_PLACE_MARKS_H_

#include <string>

#include "services/backup/generation.h"

namespace fulmar {

// Says where the data folder `data` is. No mark rests on a file in the folder, so a copy has other marks.
//
//   Mark for                                    It stays the same
//   this path on this machine                   after a restart of the machine, and with a new disk
//   this very folder, until the machine stops   in each new container that mounts the folder
//   this server of this Kubernetes cluster      in each job of the chart, with any pod, node and volume
//
// Blocking.
backup::PlaceMarks PlaceOf(const std::string& data);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_PROCESS_PLACE_MARKS_H_
