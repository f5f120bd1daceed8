package config

import _ "github.com/omnirelay/leadership/internal/testseed/rapidseed"
