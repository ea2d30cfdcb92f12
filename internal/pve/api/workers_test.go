package api

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAfterAHungReadOnlyPveshReadsTheNode(t *testing.T) {
	for reason, again := range map[string]string{"Connection timed out": "pvesh", "Broken pipe": "https"} {
		n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/api2/json/nodes/pve1/qemu/100/migrate" {
				https(w, r)
				return
			}
			raw, _, _ := http.NewResponseController(w).Hijack()
			io.WriteString(raw, "HTTP/1.1 596 "+reason+"\r\n\r\n")
			raw.Close()
		})
		require.Equal(t, "pvesh", n.do(t, Get("/nodes/pve1/qemu/100/migrate", nil)))
		require.Regexp(t, `^timeout -s KILL \d+ pvesh get /nodes/pve1/qemu/100/migrate`, n.seen()[2])
		require.Equal(t, again, n.do(t, Get("/nodes/pve1/qemu/101/migrate", nil)), reason)
		require.Equal(t, "https", n.do(t, Get("/nodes/pve1/tasks/UPID/status", nil)))
		require.Equal(t, "https", n.do(t, read))
	}
}

func TestAStorageWithoutAReportIsLeftToPvesh(t *testing.T) {
	n := newNode(t, https)
	require.Equal(t, "pvesh", n.do(t, Get("/nodes/pve1/storage/nas/content", nil)))
	require.Equal(t, []string{errStorage.Error()}, n.slow)
	require.Equal(t, "https", n.do(t, Get("/nodes/pve1/qemu", nil)))
}

func TestAReportMustBeRecent(t *testing.T) {
	const rows = "pve-node-9.0/pve3:1000:2\npve-storage-9.0/pve1/local:995:10:1\npve-storage-9.0/pve1/nas:960:10:1\n" +
		"pve2-storage/pve2/nas:990:10:1\npve-storage-9.0/pve3/nas:U:U:U\n\x00"
	for place, want := range map[[2]string]bool{
		{"pve1", "local"}: true, {"pve1", ""}: true, {"pve2", "nas"}: true,
		{"pve1", "nas"}: false, {"pve1", "loc"}: false, {"pve2", "local"}: false, {"pve3", ""}: false,
	} {
		require.Equal(t, want, reported("1000\n"+rows, place[0], place[1]), place)
	}
	require.False(t, reported(rows, "pve1", "local"), "without the node's time")
}

func TestTheStatusOfAStorageAsksNoOther(t *testing.T) {
	const text = "1000\npve-storage-9.0/pve1/nas:995:10:1\ndir: local\nnfs: nas\n"
	require.True(t, serversReported(text, "pve1"))
	require.False(t, serversReported(text+"cifs: old\n", "pve1"))
	require.False(t, serversReported(text+"nvmeof: fabric\n", "pve1"))

	const status = "/nodes/pve1/storage/local/status"
	alone := OneStorage("local", "pvesh", "get", status, "--output-format", "json")
	require.Equal(t, alone, Pvesh(Get(status, nil).Command()).Argv)
	require.Equal(t, "pvesh", Pvesh(Get("/nodes/pve1/storage/local/content", nil).Command()).Argv[0])
}
