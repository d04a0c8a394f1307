# The checks of 'make golangci', in addition to go vet and staticcheck, which 'make lint' runs:
# rules whose findings are mostly faults, not matters of taste.
version: "2"
run:
  timeout: 20m
  allow-parallel-runners: true
  build-tags: [grpcnotrace, partitions, backup]
linters:
  default: none
  enable:
    - asasalint
    - bidichk
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - gocheckcompilerdirectives
    - gosec
    - ineffassign
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - reassign
    - rowserrcheck
    - unconvert
  settings:
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    gosec:
      excludes:
        - G101 # what it takes for secrets are names of files
        - G104 # errcheck says it better
        - G115 # what is narrowed is within limits that were checked; tables and fuzz targets say so
        - G122 # the architecture test walks its own checkout
        - G204 # drills and the local cluster start the program itself
        - G401 # MD5, in Content-MD5 and in the ETags of S3, guards against damage, not against attackers
        - G501
        - G702 # a node that starts again runs its own program with its own arguments
        - G301 # what a user keeps is as readable as the umask says
        - G302
        - G304 # file names are what the user has given
        - G306
        - G404 # secrets are drawn from crypto/rand; the rest may be repeated from a seed
  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      - path: _test\.go|/conformance/|clienttest/|^examples/
        linters: [errcheck, bodyclose, gosec, misspell]
