package guest_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/require"
)

func TestFailoverGaps(t *testing.T) {
	const (
		storages = "lvmthin: thin\n\nzfspool: zfs\n\nnfs: nas\n\nnfs: near\n\tnodes pve1,pve2\n\nlvm: san\n\tshared 1\n\ndrbd: plugin\n"
		onZFS    = "scsi0: zfs:vm-100-disk-0"
		job      = "local: 100-0\n\ttarget pve2\n"
		pair     = "node-affinity: home\n\tresources vm:100\n\tnodes pve1,pve2\n"
		strict   = pair + "\tstrict 1\n\n"
		apart    = "resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:101"
		together = "resource-affinity: with\n\taffinity positive\n\tresources vm:100,vm:101\n\n"
	)
	for name, c := range map[string]struct{ sid, state, config, jobs, rules, groups, want string }{
		"shared":            {config: "scsi0: nas:100/a.raw\nscsi1: san:b\nscsi2: plugin:c\nserial0: socket\nide2: none,media=cdrom"},
		"local":             {config: "scsi0: nas:100/a.raw\nefidisk0: thin:b", want: "on another node.*storage thin"},
		"ignored":           {config: "scsi0: thin:a", state: "ignored"},
		"in a snapshot":     {config: "scsi0: san:a\n[old]\nscsi0: thin:a"},
		"cloud-init":        {config: "ide2: thin:vm-100-cloudinit,media=cdrom"},
		"CD":                {config: "ide2: local:iso/a.iso,media=cdrom", want: "CD image"},
		"some nodes":        {config: "scsi0: near:100/a.raw", want: "on pve3, which would fail"},
		"preferred nodes":   {config: "scsi0: near:100/a.raw", rules: pair},
		"no replica":        {config: onZFS, want: "on another node.*not replicated"},
		"one replica":       {config: onZFS, jobs: job, want: "on pve3, which would fail"},
		"bound to replicas": {config: onZFS, jobs: job, rules: strict},
		"after a recovery":  {config: onZFS, jobs: "local: 100-0\n\ttarget pve1\n\tsource pve2\n", rules: strict},
		"disabled job":      {config: onZFS, jobs: job + "\tdisable 1\n", rules: strict, want: "not replicated"},
		"excluded disk":     {config: onZFS + ",replicate=0", jobs: job, rules: strict, want: "replicate=0"},
		"passthrough":       {config: "hostpci0: 01:00.0", want: "hostpci0 is a local device"},
		"mapping":           {config: "hostpci0: mapping=gpu", want: "on another node.*pci/gpu"},
		"bind mount":        {sid: "ct:100", config: "mp0: /srv,mp=/a", want: "local path /srv"},
		"shared mount":      {sid: "ct:100", config: "mp0: /srv,mp=/a,shared=1\ndev0: /dev/net/tun"},
		"container device":  {sid: "ct:100", config: "dev0: /dev/ttyUSB0", want: "ttyUSB0"},
		"group":             {groups: "group: g\n\tnodes pve1,gone\n\trestricted 1\n", want: "group g restricts"},
		"removed nodes":     {groups: "group: g\n\tnodes gone\n\trestricted 1\n", want: "allows no node"},
		"two apart":         {rules: apart},
		"three apart":       {rules: apart + ",vm:102", want: "must be kept separate because of"},
		"apart and strict":  {rules: strict + apart, want: "must be kept separate because of"},
		"partner's rule":    {rules: together + "node-affinity: p\n\tresources vm:101\n\tnodes pve1\n\tstrict 1\n", want: "p restricts"},
	} {
		sid := cmp.Or(c.sid, "vm:100")
		s := &ha.State{
			Resources: []ha.Resource{
				{SID: sid, State: cmp.Or(c.state, "started"), Group: "g"},
				{SID: "vm:101", State: "started"}, {SID: "vm:102", State: "started"},
			},
			Guests: []ha.Guest{{SID: sid, Node: "pve1"}, {SID: "vm:101", Node: "pve2"}, {SID: "vm:102", Node: "pve3"}},
			Rules:  ha.ParseRules([]byte(c.rules)), Groups: ha.ParseGroups([]byte(c.groups)),
		}
		answers := frame.Of(map[string]frame.Answer{
			"replication": {Text: []byte(c.jobs)}, "mappings": {Text: []byte("#pci\ngpu\n\tmap node=pve1\n")},
		})
		f := guest.ParseFailover(answers, []byte(storages), strings.ReplaceAll("\n"+c.config, "\n", "\npve1/x/100.conf:"))
		gaps := f.Gaps(s, []string{"pve1", "pve2", "pve3"}, s.Resources[:1])
		require.Regexp(t, cmp.Or(c.want, `^\[\]$`), fmt.Sprint(gaps), name)
	}
}
