package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/version"
	"github.com/spf13/cobra"
)

// Version overrides the version of the module: -X github.com/pxrun/pxrun/cli.Version=1.2.3.
var Version = ""

func newVersionCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Show version and build information",
		Long: long("Shows pxrun's version, the revision it was built from, and the Go version and platform.", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error { return runVersion(a) },
	}
}

// addVersionFlag makes "pxrun --version" the same as "pxrun version". Cobra's own flag would ignore --json.
func (a *app) addVersionFlag(root *cobra.Command) {
	wanted, otherwise := root.Flags().Bool("version", false, "show the version"), root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *wanted {
			return runVersion(a)
		}
		return otherwise(cmd, args)
	}
}

// build is what the linker and the Go tool wrote into the binary.
type build struct {
	Type string `json:"type"`
	version.Info
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func buildInfo() build {
	info, _ := debug.ReadBuildInfo() // nil without one
	return build{"version", version.Of(Version, info), runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
}

func runVersion(a *app) error {
	b := buildInfo()
	if a.global.json {
		return report.WriteObject(a.Out, b)
	}
	_, err := fmt.Fprintf(a.Out, "pxrun %s\n%s %s\n", b.Info, b.Go, b.Platform)
	return err
}
