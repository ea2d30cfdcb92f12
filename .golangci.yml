# What finds mistakes, not taste, in what has changed since the first release. Files from before are judged where they change.
version: "2"
run:
  build-tags: [e2e]
issues:
  new-from-rev: c28e260
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  default: none
  enable:
    - bidichk
    - bodyclose
    - durationcheck
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - gocyclo
    - gosec
    - govet
    - ineffassign
    - nilerr
    - nilnesserr
    - noctx
    - nolintlint
    - staticcheck
    - testifylint
    - unused
    - usetesting
    - wastedassign
  settings:
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln, io.WriteString, (io.Closer).Close, (*os.File).Close, crypto/rand.Read]
    exhaustive:
      default-signifies-exhaustive: true # a default branch is a decision too
    forbidigo:
      forbid:
        - pattern: ^fmt\.Print.*$
          msg: write to the streams that you were given
        - pattern: ^time\.Sleep$
          msg: wait for a condition, or use testing/synctest
    gocyclo:
      min-complexity: 40
    gosec:
      excludes:
        - G104 # errcheck looks for lost errors
        - G115 # conversions of small numbers
        - G204 # pxrun starts the programs that its user names
        - G304 # and reads the files that its user names
    govet:
      enable: [nilness, unusedwrite, waitgroup]
    staticcheck:
      checks: ["SA*"]
    testifylint:
      disable-all: true
      enable: [bool-compare, error-nil, expected-actual, go-require]
  exclusions:
    rules:
      - path: _test\.go
        linters: [gosec, noctx, errcheck]
