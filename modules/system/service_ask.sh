# ask systemd about a unit
all=$(systemctl show -p @properties@ "$1") || exit
printf '%s\n' "$all"
get() { printf '%s\n' "$all" | sed -n "s/^$1=//p"; }
echo "OnDisk=$(systemctl is-enabled "$(get Id)" 2>/dev/null)"
case $(get NRestarts):$(get MainPID) in [1-9]*:[1-9]*) # ps exits with 1 if the process has just ended
	echo "Age=$(ps -o etimes= -p "$(get MainPID)" 2>/dev/null || [ $? != 1 ] || echo 0)" ;;
esac
[ "$2" != needs ] || for u in $(get Requires); do
	case $(systemctl show -P LoadState -- "$u") in masked | not-found | bad-setting) echo "Lacks=$u" ;; esac
done
[ "$2" = starters ] || exit 0
for u in $(get WantedBy) $(get RequiredBy) $(get BoundBy) $(get UpheldBy) $(get TriggeredBy); do
	case $(systemctl is-enabled -- "$u" 2>/dev/null):$(systemctl is-active -- "$u") in
	enabled:* | static:active | generated:active) echo "Starter=$u" ;;
	esac
done
