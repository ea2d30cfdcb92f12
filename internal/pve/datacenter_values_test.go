package pve

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConsentIsStoredAsBase64Once(t *testing.T) {
	for text, stored := range map[string]string{"It's": "SXQncw==", "SXQncw==": "SXQncw==", "Test": "VGVzdA==", "é\n": "w6kK", "": ""} {
		require.Equal(t, stored, EncodeConsent(text), text)
	}
}

func TestDatacenterValuesNeedVersions(t *testing.T) {
	for _, tt := range [][3]string{
		{"crs", "ha=static", ""},
		{"crs", "ha=dynamic", "9.1.2"},
		{"crs", "ha-auto-rebalance=1,ha-auto-rebalance-margin=0.2", "9.1.2"},
		{"crs", "ha-auto-rebalance=1,ha-auto-rebalance-margin=20", "9.1.5"},
		{"mac_prefix", "02:00:", ""},
		{"mac_prefix", "02:00:A", "9.1.2"},
		{"location", "latitude=1,longitude=2", "9.1.4"},
		{"location", "", ""},
		{"consent-text", "SXQncw==", "8.1.0"},
	} {
		d := DatacenterDiff{Option: tt[0], Want: tt[1]}
		_, feature := d.Needs()
		require.Equal(t, tt[2], feature.Since, "%v", d)
		require.NoError(t, d.Incomplete())
	}
}

func TestDatacenterValuesNeedParts(t *testing.T) {
	require.ErrorContains(t, DatacenterDiff{Option: "location", Want: "latitude=1"}.Incomplete(), "without the required property longitude")
	require.ErrorContains(t, DatacenterDiff{Option: "crs", Want: "ha-auto-rebalance-margin=20"}.Incomplete(), "without the required property ha-auto-rebalance")
}
