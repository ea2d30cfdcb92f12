package pkgarchive

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestADamagedRecordIsQuotedAndLeavesTheOthers(t *testing.T) {
	records := Dir + "/1/record.json:{}\n" + Dir + "/2/record.json:changed\n"
	h, err := Read(frame.Join(map[string]frame.Answer{"arch": {}, "packages": {}, "files": {}, "records": {Text: []byte(records)}}))
	require.NoError(t, err)
	require.ErrorContains(t, h.Damage, "/2/record.json:changed")
	require.Len(t, h.Records, 2)
}
