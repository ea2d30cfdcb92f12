package legacy

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// RollbackArguments returns the --arg values of a rollback command, which journals up to d06ff09c have only as flags.
func RollbackArguments(flags string) (arguments []string) {
	for _, found := range argumentFlag.FindAllStringSubmatch(flags, -1) {
		arguments = append(arguments, found[1]+strings.ReplaceAll(found[2], `'\''`, "'")+found[3])
	}
	return arguments
}

// argumentFlag matches " --arg NAME=VALUE". Its groups are "NAME=", a shell-quoted value, and a bare value.
var argumentFlag = lazy.Compile(` --arg (\w+=)(?:'((?:'\\''|[^'])*)'|(\S+))`)
