version: "2"

run:
  timeout: 1h # In make test-all it gets only the processor time that the tests leave.
  build-tags: [managers, monitoring]

issues:
  new-from-rev: bf8ab11 # the first release: older code is left as it is
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gofmt

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - predeclared
    - revive
    - sqlclosecheck
    - staticcheck
    - unconvert
    - unparam
    - unused
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        # What is being thrown away cannot be helped by its error.
        - (net.Conn).Close
        - (net.Listener).Close
        - (*os.File).Close
        - (io.Closer).Close
        - (*github.com/jackc/pgx/v5.Conn).Close
        - os.Remove
        - os.RemoveAll
        - (*os.Root).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    errorlint:
      asserts: true
      comparison: true
      errorf: true
    nolintlint:
      require-explanation: true
      require-specific: true
      allow-unused: true # errcheck rests in tests
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
          arguments: [{allowedPackages: [fencepost/test/e2e]}]
        - name: error-naming
        - name: error-return
        - name: exported
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
    staticcheck:
      dot-import-whitelist: [fencepost/test/e2e]
      checks:
        - all
        - "-ST1000" # package docs: test/arch asks for more
        - "-ST1003" # names of the wire protocol keep their spelling
        - "-QF*" # suggestions, a matter of reading
  exclusions:
    rules:
      - source: '[cC]lose(Write)?\('
        linters: [errcheck]
      # System calls whose failure changes nothing, and errors that come from the kernel unwrapped.
      - path: ^internal/eventloop/
        linters: [errcheck, errorlint]
      - path: _test\.go
        linters: [errcheck, errorlint, unparam, bodyclose, misspell]
