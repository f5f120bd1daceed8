package kernel

import _ "github.com/omnirelay/leadership/internal/base/testseed/rapidseed"
