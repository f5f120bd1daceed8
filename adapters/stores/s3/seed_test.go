package s3

import _ "github.com/omnirelay/leadership/internal/testkit/testseed/rapidseed"
