package shares

import (
	_ "embed"

	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// Walk defines `walk PATH COMMAND`, which follows a path as the kernel does, and calls the command with the location and
// text of each link. It succeeds when it comes to one of the mount points in $stops, each written as <PATH>, and does not
// touch that. `enter` then lets later walks pass this point, $at.
//
//go:embed walk.sh
var Walk string

// Need defines `need_shares PATH`. If a share on the way to the path is dead, it prints "dead POINT" and ends the
// script. The system's own folders start no program.
var Need = Walk + shellfile.Fill(needFile, "kinds", kinds) + "\n"

//go:embed need.sh
var needFile string
