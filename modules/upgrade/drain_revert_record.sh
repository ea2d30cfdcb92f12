others=$(ls @claims@* 2>/dev/null | grep -v -e "-$1\$")
if [ -z "$others" ] && [ -e @ledger@ ]; then
	for entry in $(sed -n 's/.*"ignored":{\([^}]*\)}.*/\1/p' @ledger@ | tr -d '"' | tr , ' '); do
		[ "$(ha_state "${entry%:*}")" != ignored ] || ha_manager set "${entry%:*}" --state "${entry##*:}" || exit 1
	done
	lost=$(revive_all "$2" '[a-z]*' <@ledger@) || {
		failure=$?
		echo "$lost. Fix that and run pxrun release $2, or name the guest in may_stop of the runbook release_nodes" >&2
		exit "$failure"
	}
fi
