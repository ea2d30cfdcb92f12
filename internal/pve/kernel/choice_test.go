package kernel

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestChoices(t *testing.T) {
	const (
		old, newest = "proxmox-6.9-pve.conf", "proxmox-6.10-pve.conf"
		custom      = "source $prefix/custom.cfg\n" + customHeading
		environment = custom + "# GRUB Environment Block\n"
		later       = "file /etc/default/grub.d/z.cfg\n|GRUB_DEFAULT=0\n"
	)
	unpinned := systemdMenu("proxmox-*", "", "")
	for name, c := range map[string]struct {
		facts        string
		menus        []string
		kernels, fix string
	}{
		"GRUB's default":        {byGrub, []string{grubMenu("1>2", "")}, "6.9-pve", ""},
		"saved_entry":           {byGrub, []string{grubMenu("${saved_entry}", "") + environment + "saved_entry=1>2"}, "6.9-pve", ""},
		"unused saved_entry":    {byGrub, []string{grubMenu("0", "") + environment + "saved_entry=1>2"}, "6.10-pve", ""},
		"next_entry":            {byGrub, []string{grubMenu("1>2", "") + environment + "next_entry=0"}, "6.10-pve", "unset next_entry"},
		"next_entry on an ESP":  {byGrub + "esp\n", []string{grubMenu("1>2", "") + environment + "next_entry=0"}, "6.10-pve", "mount"},
		"custom.cfg":            {byGrub, []string{grubMenu("0", "") + custom + "set default='mine'\n"}, "6.9-pve", "custom.cfg"},
		"unused custom.cfg":     {byGrub, []string{grubMenu("0", "") + customHeading + "set default=mine\n"}, "6.10-pve", ""},
		"a later GRUB_DEFAULT":  {byGrub + later, []string{grubMenu("0", "")}, "6.10-pve", "z.cfg"},
		"an empty list of ESPs": {byGrub + "empty-list\n", []string{grubMenu("0", "")}, "6.10-pve", EmptyListFix},
		"an attempt in GRUB":    {byGrub, []string{grubMenu("0", "") + custom + "# BEGIN pxrun\nset default=a\n# END pxrun\n"}, "", ""},
		"ESPs that disagree":    {bySystemd, []string{systemdMenu(old, "", ""), "", unpinned}, "6.9-pve 6.10-pve", ""},
		"the firmware":          {bySystemd, []string{systemdMenu(old, newest, "")}, "6.10-pve", "set-default"},
		"the firmware, once":    {bySystemd, []string{systemdMenu(old, old+"\noneshot "+newest, "")}, "6.10-pve", "set-oneshot"},
		"a removed entry":       {bySystemd, []string{systemdMenu(old, "proxmox-5.conf", "")}, "6.9-pve", ""},
		"a spent entry":         {bySystemd, []string{strings.Replace(unpinned, newest, "proxmox-6.10-pve+0-3.conf", 1)}, "6.9-pve", ""},
		"a sort key":            {bySystemd, []string{unpinned + "sort-key a\n"}, "6.9-pve", ""},
		"an attempt":            {bySystemd, []string{systemdMenu("pxrun-*", "", "") + "entry pxrun-2+1.conf\nlinux /vmlinuz-7\n"}, "", ""},
	} {
		text := c.facts
		for _, menu := range c.menus {
			text += "file @loader A\n|" + strings.ReplaceAll(menu, "\n", "\n|") + "\n"
		}
		choices := ParseChoices(frame.Answer{Text: []byte(text)})
		require.Equal(t, c.kernels, strings.Join(lists.Map(choices, func(c Choice) string { return c.Kernel }), " "), name)
		for _, choice := range choices {
			require.Equal(t, c.fix == "", choice.Override == "", name)
			require.Contains(t, choice.Fix, c.fix, name)
		}
	}
}
