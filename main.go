// Command pxrun runs declarative runbooks against Proxmox VE clusters.
package main

import (
	_ "embed"
	"os"
	_ "time/tzdata" // windows name time zones, and small machines have no list of them

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/base/memory"
)

//go:embed CHANGELOG.md
var changelog string

func main() {
	if os.Getenv("GOGC") == "" {
		memory.Tune(os.Args[1:])
	}
	streams := cli.SystemStreams()
	streams.Changelog = changelog
	os.Exit(cli.Main(os.Args[1:], streams))
}
