package rejected

import (
	"al.essio.dev/pkg/shellescape"
	_ "embed"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

//go:embed block_kernel.sh
var blockKernelFile string

// BlockKernelScript is BlockKernelsAndPin for an undo, which has only a shell. It defines three functions. reject_kernel adds to the
// node's record as b has it, and share_rejection to the cluster's. stay_on_kernel takes over a pin that is on good
// already; $1 is the admin's pin from before, if any.
func BlockKernelScript(b packages.Boot, good, bad string) string {
	r := packages.RejectKernel(good, bad)
	entry := lists.Filter(b.Rejected.With(packages.Rejections{r}), func(o packages.Rejection) bool {
		return o.String() == r.String()
	})
	return shellfile.Fill(blockKernelFile,
		"entry", shellescape.Quote(entry.Text()), "shared", packages.RejectedShared,
		"rejected", packages.RejectedFile, "pins", packages.RejectedPins,
		"preferences", shellescape.Quote(entry.Preferences(nil)), "good", shellescape.Quote(good),
		"lasting_pin", packages.LastingPinFile) + "\n"
}
