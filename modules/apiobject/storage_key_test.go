package apiobject

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestTheKeyOfAStorageStays(t *testing.T) {
	const refusal, absent = "remove or replace the key", `ensure = "absent"`
	plain := canned.Says("/storage/far", `{"type":"pbs"}`)
	canned.Table{
		"storage removed": {Args: absent, Refused: refusal},
		"key removed":     {Args: `remove = ["encryption-key"]`, Refused: refusal},
		"key generated":   {Args: `values = { encryption-key = "autogen" }`, Refused: refusal},
		"key replaced":    {Args: `secrets = { encryption-key = secret.other }`, Refused: refusal},
		"another option":  {Args: `values = { port = 8008 }`, Plans: "change port"},
		"no key":          {Args: absent, Given: plain, Plans: "remove"},
		"only a file":     {Args: absent, Given: plain, Then: canned.Fails("far.enc", ""), Fails: refusal},
		"the same keyring": {
			Args:  `secrets = { keyring = secret.other }`,
			Given: canned.All(canned.Says("/storage/far", `{"type":"rbd","monhost":"a"}`), canned.Says("far.keyring", ""), canned.Says("pxrun-applied", "")),
		},
		"external Ceph": {Args: absent, Given: canned.Says("/storage/far", `{"type":"rbd","monhost":"a"}`), Refused: refusal},
	}.Run(t, apiObject(), `path = "/storage/far"`, canned.Says("vzdump.conf", ""),
		canned.Says("/storage/far", `{"type":"pbs","encryption-key":"aa:bb"}`))
	require.True(t, holdsKey("aa:bb", secret.New(`{"data":"eA==", "fingerprint":"AA:BB"}`)))
}
