package storage

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

const (
	backupServer = `id = "pbs"
type = "pbs"
server = "192.0.2.9"
datastore = "store1"
username = "root@pam"
password = secret.pbs
active_within = "10s"
`
	noServer = "id = \"pbs\"\nensure = \"absent\"\n"
	firstKey = `{"kdf":null,"data":"b2/xk","fingerprint":"aa:bb"}`
	keyFile  = "/etc/pve/priv/storage/pbs.enc"
	mayLose  = "allow_key_loss = true\n"
)

// keyed is the module, with a key for each task: HCL takes no literal secret.
type keyed struct {
	module.Module
	key string
}

func usingKey(key string) module.Module { return keyed{storageModule(), key} }

func (m keyed) Plan(ctx context.Context, t module.Target, args any) ([]module.Change, error) {
	if a := args.(*storageArgs); a.ID == "pbs" {
		a.EncryptionKey = secret.New(m.key)
	} else {
		a.Keyring = secret.New(m.key)
	}
	return m.Module.Plan(ctx, t, args)
}

func onEncryptedServer(t *testing.T, story func(*testing.T, *labkit.Target)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labTarget(t, 1)
		target.Converge(usingKey(firstKey), backupServer)
		story(t, target)
	})
}

func TestLosingAKeyNeedsPermissionAndLeavesACopy(t *testing.T) {
	for name, tt := range map[string]struct{ prepare, key, task string }{
		"storage removed":      {":", "", noServer},
		"key replaced":         {":", `{"data":"bmV3"}`, backupServer},
		"key removed":          {":", "", backupServer + "remove = [\"encryption-key\"]\n"},
		"added over a keyfile": {"echo >/etc/pve/storage.cfg", "", backupServer},
	} {
		t.Run(name, func(t *testing.T) {
			onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
				target.Must("pve1", tt.prepare)
				refuses(t, target, usingKey(tt.key), tt.task, "the encryption key of storage pbs")
				changes, err := target.Plan(usingKey(tt.key), tt.task+mayLose)
				require.NoError(t, err)
				require.Contains(t, changes[0].Final, "the encryption key of storage pbs")
				require.NoError(t, target.Apply(changes))
				require.Equal(t, firstKey+"\n", target.Must("pve1", "cat /etc/pve/priv/pxrun-keys/*-pbs.enc"))
				require.Equal(t, "600\n", target.Must("pve1", "stat -c %a /etc/pve/priv/pxrun-keys/*"))
			})
		})
	}
}

func TestARestoredKeyFileIsCopiedBeforeItsStorageIsAdded(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		target.Must("pve1", "echo >/etc/pve/storage.cfg")
		changes, err := target.Plan(usingKey(firstKey), strings.Replace(backupServer, "192.0.2.9", "192.0.2.7", 1))
		require.NoError(t, err)
		require.Error(t, target.Apply(changes))
		require.Equal(t, firstKey+"\n", target.Must("pve1", "cat /etc/pve/priv/pxrun-keys/*-pbs.enc"))
	})
}

func TestEachLostKeyHasItsOwnCopy(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		target.Converge(usingKey(`{"data":"bmV3"}`), backupServer+mayLose)
		target.Converge(storageModule(), noServer+mayLose)
		require.Len(t, strings.Fields(target.Must("pve1", "ls /etc/pve/priv/pxrun-keys")), 2)
	})
}

func TestAKeyStaysIfItCannotBeCopiedOrIsNewerThanThePlan(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		changes, err := target.Plan(storageModule(), noServer+mayLose)
		require.NoError(t, err)
		target.Must("pve1", "echo >/etc/pve/priv/pxrun-keys")
		require.ErrorContains(t, target.Apply(changes), "copy the encryption key")
		target.Must("pve1", "rm /etc/pve/priv/pxrun-keys; pvesm set pbs --encryption-key autogen")
		require.ErrorContains(t, target.Apply(changes), "has changed since the plan")
		target.Must("pve1", "test -s "+keyFile)
	})
}

func TestTheSameKeyInAnotherLayoutIsNoChange(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		const pretty = "{\r\n \"hint\": \"data\",\n \"data\" :\n\t\"b2\\/xk\"\n}"
		for _, key := range []string{firstKey + "\n", pretty, "autogen", `{"kdf":{},"data":"eA==","fingerprint":"AA:BB"}`} {
			require.Empty(t, target.Converge(usingKey(key), backupServer), key)
		}
		target.Must("pve1", "printf %s '"+pretty+"' >"+keyFile)
		require.Empty(t, target.Converge(usingKey(`{"data":"b2/xk"}`), backupServer))
		refuses(t, target, usingKey("/root/key"), backupServer+mayLose, "not a valid key")
	})
}

func TestOnlyTheKeyOfAnExternalCephIsGuarded(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		target.Must("pve1", `cd /etc/pve; printf '\nrbd: ext\n\tmonhost 192.0.2.90\n\nrbd: own\n\tpool a\n' >>storage.cfg
			mkdir priv/ceph; cd priv/ceph; echo QQ== >fs.secret
			printf '[client.a]\n\tkey = QQ==\n\tcaps mon = "r"\n' | tee ext.keyring own.keyring`)
		w, err := look(t.Context(), target, "test")
		require.NoError(t, err)
		require.Equal(t, storage.KeyDigest("cephfs", "QQ=="), w.Keys["/etc/pve/priv/ceph/fs.secret"])
		require.Empty(t, target.Converge(usingKey("[client.a]\nkey=QQ=="), "id = \"ext\"\ntype = \"rbd\""))
		refuses(t, target, storageModule(), "id = \"ext\"\nensure = \"absent\"", "the keyring of storage ext")
		require.Len(t, target.Converge(storageModule(), "id = \"own\"\nensure = \"absent\""), 1)
	})
}

func TestANewAddressKeepsTheKey(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		m := storageModule()
		target.Converge(m, nas)
		target.Must("pve1", "cd /etc/pve; sed s/192.0.2.9/192.0.2.7/ storage.cfg >new; mv new storage.cfg")
		require.Equal(t, []string{"change server of storage pbs"}, target.Converge(m, backupServer))
		require.Equal(t, firstKey+"\n", target.Must("pve1", "cat "+keyFile))
		require.Equal(t, "1\n", target.Must("pve1", "grep -c 192.0.2.7 /etc/pve/storage.cfg"), "the share keeps its server")

		changes, err := target.Plan(m, strings.Replace(backupServer, "192.0.2.9", "192.0.2.99", 1))
		require.NoError(t, err)
		require.ErrorContains(t, target.Apply(changes), "was reverted")
		require.Empty(t, target.Converge(m, backupServer))
		refuses(t, target, m, strings.Replace(backupServer, "192.0.2.9", "pbs:8007", 1), "not a valid server")
	})
}

func TestAFailedUpdateKeepsTheKeyAndTheLogin(t *testing.T) {
	const newKey = `{"data":"bmV3"}`
	dead := strings.Replace(backupServer, "192.0.2.9", "192.0.2.99", 1) + mayLose
	for name, tt := range map[string]struct{ prepare, key, task string }{
		"new key":       {":", newKey, dead},
		"first key":     {"pvesm set pbs --delete encryption-key", newKey, dead},
		"key removed":   {":", "", dead + `remove = ["encryption-key"]`},
		"new login":     {"pvesm set pbs --username old@pbs --password former", "", dead + "options = { port = 8008 }"},
		"bad namespace": {"pvesm set pbs --content backup", newKey, backupServer + mayLose + `namespace = "typo"`},
	} {
		t.Run(name, func(t *testing.T) {
			onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
				const state = "cat /etc/pve/storage.cfg /etc/pve/priv/storage/*"
				target.Must("pve1", tt.prepare)
				before := target.Must("pve1", state)
				changes, err := target.Plan(usingKey(tt.key), tt.task)
				require.NoError(t, err)
				require.ErrorContains(t, target.Apply(changes), "was reverted")
				require.Equal(t, before, target.Must("pve1", state))
			})
		})
	}
}

func TestAddressPasswordAndKeyChangeTogether(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		target.Must("pve1", `cd /etc/pve; sed s/192.0.2.9/192.0.2.7/ storage.cfg >new; mv new storage.cfg
			echo former >priv/storage/pbs.pw`)
		require.Len(t, target.Converge(usingKey(`{"data":"bmV3"}`), backupServer+mayLose), 1)
		require.Equal(t, "pbs.enc\npbs.pw\n", target.Must("pve1", "ls /etc/pve/priv/storage"))
	})
}

func TestAMissingKeyFileIsShownAsMissing(t *testing.T) {
	onEncryptedServer(t, func(t *testing.T, target *labkit.Target) {
		target.Must("pve1", "rm "+keyFile)
		changes, err := target.Plan(usingKey(firstKey), backupServer)
		require.NoError(t, err)
		require.Equal(t, map[string]any{"encryption-key": "(no key)"}, changes[0].Before)
	})
}

func TestTheHintForABackupServerHasItsFingerprint(t *testing.T) {
	a := storageArgs{Type: "pbs", Server: "backup", Username: "a@pbs!token", Fingerprint: "aa:bb"}
	require.Equal(t, "pvesm scan pbs backup 'a@pbs!token' --fingerprint aa:bb --password", lookAt(a))
	require.Equal(t, "pvesm scan pbs SERVER USER --password", lookAt(storageArgs{Type: "pbs"}))
}
