version: "2"
run:
  build-tags: [setup, chaos, compat, image, kubelets] # also lint the tests that make test does not build
linters:
  default: none
  enable:
    - bodyclose     # a response that is not closed leaks its connection
    - copyloopvar
    - durationcheck # a duration times a duration is a bug in a lease
    - errcheck
    - errorlint     # wrapped errors compared with == are missed
    - govet
    - ineffassign
    - makezero      # append to a slice made with a length
    - misspell
    - nilerr        # an error found and then swallowed
    - nolintlint    # an excuse names its linter and gives a reason
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
  settings:
    errcheck:
      exclude-functions:
        # Printing for people: nobody is left to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # What was only read is complete; files that are written check Close by hand.
        - (net/http.ResponseWriter).Write
        - (io.Closer).Close
        - (io.ReadCloser).Close
        - (*os.File).Close
        - (net.Listener).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - (*github.com/omnirelay/leadership/internal/network/transport.Channel).Close
        # What it could not tell the registry, the lease tells.
        - (*github.com/omnirelay/leadership/adapters/client.Client).Close
        # Cleaning up: what is gone already is as good.
        - os.RemoveAll
        - (*os.Process).Kill
    errorlint:
      # Our own functions say which type they return; comparisons are checked.
      asserts: false
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks:
        - all
        - -ST1000 # a package comment is a matter of review
        - -ST1005 # an error starts with the name of the field it is about
        - -ST1020 # a comment says what a thing means, in the words that say it best
        - -ST1021
        - -ST1022
        - -QF* # rewrites that are a matter of taste
  exclusions:
    generated: strict
    presets:
      - common-false-positives
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
