package function

import (
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"github.com/tdewolff/parse/v2"
	"github.com/tdewolff/parse/v2/js"

	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// alteredMarker precedes the path and the text of each altered script.
const alteredMarker = "\n//pxrun-altered "

// alteredScripts prints the scripts of the web interface that differ from their packages. Many sites patch them with
// an apt hook, and the patch may not fit the next version. The function Web reports a missing file.
var alteredScripts = shellfile.Fill(alteredScriptsFile, "marker", alteredMarker)

//go:embed altered_scripts.sh
var alteredScriptsFile string

// checkSyntax judges the output of alteredScripts.
func checkSyntax(output string) Result {
	for _, part := range strings.Split("\n"+output, alteredMarker)[1:] {
		file, text, _ := strings.Cut(part, "\n")
		_, err := js.Parse(parse.NewInputString(text), js.Options{})
		if err == nil {
			continue
		}
		why := err.Error()
		if syntax, ok := errors.AsType[*parse.Error](err); ok {
			why = fmt.Sprintf("line %d: %.100s", syntax.Line, syntax.Message)
		}
		return Result{Failure: file + " was modified, for example by an apt hook, and is not valid JavaScript: " + why, Permanent: true}
	}
	return Result{}
}
