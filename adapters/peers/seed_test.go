package peers

import _ "github.com/omnirelay/leadership/internal/testseed/rapidseed"
