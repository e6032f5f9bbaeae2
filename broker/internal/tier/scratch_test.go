package tier

import _ "github.com/klamm/klamm/internal/base/scratch/scratchtest" // Real syncs would only slow these tests down.
