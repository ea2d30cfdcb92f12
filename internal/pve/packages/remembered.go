package packages

import (
	_ "embed"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/shellfile"
)

var printInputs = "timeout -s KILL 60 sh -c " + shellescape.Quote(inputsScript) + " 2>/dev/null"

//go:embed remembered.sh
var rememberedFile string

// Remembered returns a script that prints the output of a simulation on the lists and pins in a folder. The script
// keeps that output in the folder, and runs apt again only if these files, apt's other inputs or the command have
// changed.
func Remembered(dir, simulation string) string {
	return shellfile.Fill(rememberedFile,
		"dir", shellescape.Quote(dir), "print_inputs", printInputs,
		"simulation", simulation, "quoted", shellescape.Quote(simulation)) + "\n"
}
