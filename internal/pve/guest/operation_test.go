package guest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

const detailedConfig = `#one%3A
#two
cores: 2
memory: 512
net0: virtio=BC:24:11:00:00:64,bridge=vmbr0
tags: a;b

[PENDING]
delete: !cores
memory: 1024

[special:cloudinit]
name: x

[broken]
snapstate: prepare
snaptime: 20

[old]
#why
snaptime: 10
`

func TestParseDetail(t *testing.T) {
	d := guest.ParseDetail(guest.Guest{}, detailedConfig)
	require.Equal(t, map[string]string{"description": "one:\ntwo", "memory": "1024", "net0": "virtio=BC:24:11:00:00:64,bridge=vmbr0", "tags": "a;b"}, d.Options)
	require.Equal(t, []guest.Snapshot{{Name: "old", Description: "why", Time: 10}, {Name: "broken", Time: 20, State: "prepare"}}, d.History)
	require.Equal(t, []string{"cores", "memory"}, guest.Set{"memory": "1024", "cores": "", "tags": "a;b"}.Pending(d))
}

func FuzzParseDetail(f *testing.F) {
	f.Add(detailedConfig)
	f.Add(`{"exited":1,"exitcode":0,"out-data":"a"}`)
	f.Fuzz(func(t *testing.T, text string) {
		require.NotNil(t, guest.ParseDetail(guest.Guest{}, text).Options)
		_, _ = guest.ParseAgentResult([]byte(text))
	})
}

func TestOperations(t *testing.T) {
	shutdown := guest.Shutdown{Timeout: time.Minute}
	for i, tt := range []struct {
		op                               guest.Operation
		status, lock, requested, service string
		command, refusal                 string
	}{
		{op: guest.Start{}, status: "running", lock: "backup"},
		{op: guest.Start{}, lock: "rollback", refusal: "locked (rollback)"},
		{op: guest.Start{}, lock: "backup", command: "qm start 100"},
		{op: guest.Start{}, lock: "suspended", command: "qm start 100"},
		{op: guest.Start{}, requested: "ignored", command: "qm start 100"},
		{op: guest.Start{}, requested: "disabled", refusal: "disabled in HA"},
		{op: guest.Start{}, requested: "started", service: "error", refusal: `"error"`},
		{op: guest.Start{}, status: "running", requested: "stopped", command: "ha-manager set vm:100 --state started"},
		{op: shutdown},
		{op: shutdown, status: "running", command: "qm shutdown 100 --timeout 60"},
		{op: shutdown, requested: "started", command: "qm vm:100 60 0 started stopped"}, // the arguments of shutdown.sh
		{op: guest.Shutdown{Timeout: time.Minute, Force: true}, requested: "started", command: "ha-manager crm-command stop vm:100 60"},
		{op: shutdown, requested: "started", service: "migrate", refusal: `"migrate"`},
		{op: guest.Shutdown{}, status: "running", refusal: "at least 1s"},
		{op: guest.TakeSnapshot{Name: "old"}},
		{op: guest.TakeSnapshot{Name: "broken"}, refusal: "incomplete"},
		{op: guest.TakeSnapshot{Name: "-x"}, refusal: "invalid snapshot name"},
		{op: guest.TakeSnapshot{Name: "new", Memory: true}, command: "qm snapshot 100 new --vmstate 1"},
		{op: guest.DeleteSnapshot{Name: "new"}},
		{op: guest.DeleteSnapshot{Name: "old"}, command: "qm delsnapshot 100 old"},
		{op: guest.Set{"tags": "B;a;a", "memory": "1024", "cores": "", "net0": "bridge=vmbr0,model=virtio", "description": "one:\ntwo\n"}},
		{op: guest.Set{"memory": "512", "tags": ""}, command: "qm set 100 --memory=512 --delete=tags"},
		{op: guest.Set{"net0": "virtio,bridge=vmbr1"}, command: "qm set 100 --net0=virtio,bridge=vmbr1,macaddr=BC:24:11:00:00:64"},
		{op: guest.Set{"scsi0": "local-lvm:8"}, refusal: "cannot be set"},
		{op: guest.Set{"skiplock": "1"}, refusal: "cannot be set"},
	} {
		d := guest.ParseDetail(guest.Guest{ID: 100, Kind: guest.VM, Status: tt.status, Lock: tt.lock}, detailedConfig)
		d.Managed.State, d.Managed.Service.State = tt.requested, tt.service
		step, err := tt.op.Decide(d)
		if tt.refusal != "" {
			require.ErrorContains(t, err, tt.refusal, i)
			continue
		}
		require.NoError(t, err, i)
		if tt.command != "" {
			require.Equal(t, tt.command, strings.Join(step.Argv, " "))
			step, err = tt.op.Decide(tt.op.Predict(d))
			require.NoError(t, err, i)
		}
		require.Nil(t, step, i)
	}
}

func TestAgentResultsThatAreNoSuccess(t *testing.T) {
	_, err := guest.ParseAgentResult([]byte(`{"pid":7}`))
	require.ErrorContains(t, err, "still running in the guest as process 7")
	_, err = guest.ParseAgentResult([]byte(`{"exited":1,"exitcode":0,"out-truncated":1}`))
	require.ErrorContains(t, err, "output exceeds the size limit")
	r, err := guest.ParseAgentResult([]byte(`{"exited":1,"signal":9}`))
	require.NoError(t, err)
	require.Equal(t, 137, r.Exit)
}

func TestSetRefusesAFieldInAnotherUnit(t *testing.T) {
	d := guest.ParseDetail(guest.Guest{ID: 100, Kind: guest.VM}, "cores: 2\nmemory: 2048\nsockets: 2\n")
	for _, tt := range []struct {
		set     guest.Set
		refusal string
	}{
		{guest.Set{"memory": "4294967296"}, "memory is set in MiB"},
		{guest.Set{"memory": "current=16777216"}, "in MiB"},
		{guest.Set{"balloon": "1.073741824e+09"}, "balloon is set in MiB"},
		{guest.Set{"swap": "536870912"}, "in MiB"},
		{guest.Set{"numa1": "cpus=0-1,memory=1073741824"}, "in MiB"},
		{guest.Set{"ivshmem": "size=33554432"}, "in MiB"},
		{guest.Set{"memory": "4194304", "numa": "1", "vga": "std,memory=32"}, ""},
		{guest.Set{"cores": "4"}, "would get 8 vCPUs"},
		{guest.Set{"cores": "4", "sockets": "2"}, ""},
		{guest.Set{"cores": "1"}, ""},
	} {
		if _, err := tt.set.Decide(d); tt.refusal == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, tt.refusal)
		}
	}
}

func TestAHalfMadeGuestIsNotStarted(t *testing.T) {
	start := func(id int, text string) error {
		_, err := guest.Start{}.Decide(guest.Detail{Guest: guest.Parse(guest.VM, id, "pve1", text)})
		return err
	}
	const marked = "#notes\n#pxrun has not finished creating guest 100.\ncores: 1\n"
	require.ErrorContains(t, start(100, marked), "the creation of vm 100 is not finished")
	require.NoError(t, start(101, marked), "a clone has its source's notes")
	require.NoError(t, start(100, "cores: 1\n\n[old]\n"+marked))
}
