package rejected

import (
	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// BlockKernelScript is BlockKernelsAndPin for an undo, which has only a shell. It defines three functions. reject_kernel adds to the
// node's record as b has it, and share_rejection to the cluster's. stay_on_kernel takes over a pin that is on good
// already; $1 is the admin's pin from before, if any.
func BlockKernelScript(b packages.Boot, good, bad string) string {
	r := packages.RejectKernel(good, bad)
	entry := lists.Filter(b.Rejected.With(packages.Rejections{r}), func(o packages.Rejection) bool {
		return o.String() == r.String()
	})
	return `add_rejected() {
	{ if [ -e "$1" ]; then cat "$1"; fi && printf %s "$2"; } >"$1.bak" && { sync "$1.bak" || true; } && mv "$1.bak" "$1"
}
entry=` + shellescape.Quote(entry.Text()) + `
share_rejection() { add_rejected ` + packages.RejectedShared + ` "$entry"; }
reject_kernel() (
	umask 022
	add_rejected ` + packages.RejectedFile + ` "$entry" || exit 1
	add_rejected ` + packages.RejectedPins + ` ` + shellescape.Quote(entry.Preferences(nil)) + ` || exit 1
)
stay_on_kernel() (
	good=` + shellescape.Quote(good) + ` f=` + packages.LastingPinFile + `
	if [ "$1" = "$good" ]; then exit 0; fi
	printf 'kernels %s\nbefore %s\ndone\n' "$good" "$1" >"$f.new" && sync "$f.new" && mv "$f.new" "$f"
)
`
}
