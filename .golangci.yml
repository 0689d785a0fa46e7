# The configuration of golangci-lint. `make lint` installs its version and runs it.
version: "2"

linters:
  # The standard linters are errcheck, govet, ineffassign, staticcheck and unused.
  default: standard
  enable:
    - asasalint
    - bidichk
    - bodyclose
    - copyloopvar
    - depguard
    - durationcheck
    - errname
    - errorlint
    - exptostd
    - fatcontext
    - forbidigo
    - gocheckcompilerdirectives
    - gomoddirectives
    - iface
    - importas
    - makezero
    - misspell
    - nilerr
    - nilnesserr
    - nolintlint
    - nosprintfhostport
    - predeclared
    - reassign
    - revive
    - rowserrcheck
    - sqlclosecheck
    - unconvert
    - usestdlibvars
    - usetesting
    - wastedassign

  # These linters are off on purpose:
  #   funlen, gocyclo, gocognit, cyclop, nestif, maintidx: a number says little
  #     about a function. We keep files short instead.
  #   wrapcheck: we wrap an error where that tells the reader more, not at every
  #     return.
  #   err113: fmt.Errorf is enough for an error that no caller checks for. The
  #     others have a type or a sentinel.
  #   exhaustruct: fields may be left out, because zero values work.
  #   varnamelen, wsl, nlreturn, lll, godot: a matter of taste; gofmt is the format.
  #   mnd: a number needs no name if its explanation is beside it.
  #   gochecknoglobals: sentinel errors and lookup tables are globals.
  #   ireturn: functions that work with any database return interfaces.
  #   gosec: it reports only files that tests write and programs that tests start.
  #     Reviews look for security problems.
  #   paralleltest: a test that changes the environment can't be parallel.
  #   testpackage: some tests need unexported identifiers.
  #   dupl: it reports the tables of tests.
  #   contextcheck: messages are settled with context.WithoutCancel on purpose.
  #   unparam: a parameter may have the same value in all calls, so that the
  #     signature doesn't change when a call needs another value.
  #   thelper: it demands the name tb for a testing.TB; t is as clear.
  #   tparallel: subtests that build on one another can't be parallel.
  #   noctx: exec.CommandContext kills a child process. Some must be stopped
  #     gently.
  #   containedctx: a value may hold a context if it lives only as long as one
  #     call. A message must not hold one.
  #   exhaustive: a switch may have a default branch instead of every value.

  settings:
    misspell:
      ignore-rules: [mosquitto] # the broker
    errcheck:
      exclude-functions:
        # After an error, or when everything was read, the error of Close tells
        # nothing new. Check it where it can report a lost write.
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*database/sql.DB).Close
        - (*database/sql.Conn).Close
        - (*database/sql.Rows).Close
        - (*database/sql.Stmt).Close
        - (*github.com/jackc/pgx/v5.Conn).Close
        # If writing to stderr fails, there is no place to report it.
        - fmt.Fprint(os.Stderr)
        - fmt.Fprintf(os.Stderr)
        - fmt.Fprintln(os.Stderr)
    depguard:
      rules:
        everywhere:
          list-mode: lax
          deny:
            - pkg: math/rand$
              desc: use math/rand/v2, or crypto/rand for secrets
            - pkg: io/ioutil
              desc: use io and os
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf with %w
            - pkg: github.com/stretchr/testify
              desc: use testing, and print what the test got and what it wanted
        library:
          list-mode: lax
          files: ["!$test", "!**/cmd/**", "!**/internal/**", "!**/test/**"]
          deny:
            - pkg: log$
              desc: return the error, or report it to the observer; programs log with log/slog
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for the event itself (a channel, or a condition with a time limit), or use testing/synctest for timers
        - pattern: ^fmt\.Print(|f|ln)$
          msg: write to the io.Writer that the caller gave
        - pattern: ^(print|println)$
          msg: write to the io.Writer that the caller gave
        - pattern: ^os\.Exit$
          msg: return an error or a status; only main and TestMain exit
        - pattern: ^http\.(Get|Post|PostForm|Head|DefaultClient)$
          msg: use a http.Client with a timeout, and a request with a context
        - pattern: ^sql\.Open$
          pkg: ^database/sql$
          msg: use sqlstore.Open, or sql.OpenDB with sqlstore.Guard, so that the transaction is guarded
    staticcheck:
      # Off: quick fixes (QF), which are a matter of taste, and the rules for
      # comments and names, which revive checks.
      checks: ["all", "-QF*", "-ST1000", "-ST1003", "-ST1016", "-ST1020", "-ST1021", "-ST1022"]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
          arguments: [disableChecksOnConstants] # the comment of their group is enough
        - name: package-comments
        - name: context-as-argument
        - name: error-return
        - name: error-naming
        - name: error-strings
        - name: errorf
        - name: receiver-naming
        - name: indent-error-flow
        - name: superfluous-else
        - name: unreachable-code
        - name: redefines-builtin-id
        - name: waitgroup-by-value
        - name: defer
          arguments: [[loop, method-call, recover]]
    usetesting:
      context-background: false # t.Cleanup needs a context that is still valid after the test
      context-todo: true
    gomoddirectives:
      replace-local: true # the modules for tests and benchmarks use the working copies of the others

  exclusions:
    rules:
      - path: _test\.go
        linters: [bodyclose]
        # A test may leave a response open: its connection ends with the test.
      - path: _test\.go
        text: comparing with
        linters: [errorlint] # a test may expect exactly this error, unwrapped
      - path: _test\.go
        text: os\.Exit
        linters: [forbidigo] # TestMain calls os.Exit
      - path: _test\.go
        text: fmt\.Print
        linters: [forbidigo] # examples print their output
      - path: _test\.go
        text: sql\.Open
        linters: [forbidigo] # some tests use a database without the guard, as some users do
      - path: main\.go
        text: os\.Exit
        linters: [forbidigo]

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/yekbar-go/yekbar]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
