package function

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tdewolff/parse/v2"
	"github.com/tdewolff/parse/v2/js"
)

// alteredMarker precedes the path and the text of each altered script.
const alteredMarker = "\n//pxrun-altered "

// alteredScripts prints the scripts of the web interface that differ from their packages. Many sites patch them with
// an apt hook, and the patch may not fit the next version. The function Web reports a missing file.
const alteredScripts = `info=/var/lib/dpkg/info
packaged=$(grep -hsE '/(proxmoxlib|pvemanagerlib|ext-all)[.]js$' \
	$info/proxmox-widget-toolkit.md5sums $info/pve-manager.md5sums $info/libjs-extjs.md5sums)
set -- $(md5sum /usr/share/javascript/proxmox-widget-toolkit/proxmoxlib.js /usr/share/pve-manager/js/pvemanagerlib.js \
	/usr/share/javascript/extjs/ext-all.js 2>/dev/null)
while [ $# -ge 2 ]; do
	case $packaged in
	*"$1 "*) ;;
	*) printf '%s%s\n' '` + alteredMarker + `' "$2"; cat "$2" ;;
	esac
	shift 2
done`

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
