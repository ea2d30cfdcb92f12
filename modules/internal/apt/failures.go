package apt

import (
	"github.com/pxrun/pxrun/internal/pve/aptget"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Failures are lines to append to an error: for each package that dpkg failed on, the last output of its script and dpkg's reason.
func Failures(r transport.Result) string { return aptget.Failures(outputOf(r)) }

func outputOf(r transport.Result) string { return string(r.Stdout) + "\n" + string(r.Stderr) }
