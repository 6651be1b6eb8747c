#!/bin/bash
# Lints the chart, the manifests and the compose file. Then three members run with the settings of each, in network namespaces that
# stand in for containers. UPDATE=1 rewrites the manifests from the chart. Run it by make.
set -euo pipefail
PATH=$(scripts/tools.sh helm docker-compose kubernetes-validate)
. scripts/lab.sh
chart=packaging/helm/fencepost manifests=packaging/kubernetes/fencepost.yaml
render() { helm template fencepost $chart "$@" | sed '/^ *$/d'; }
FLEET_KEY=$(openssl rand -base64 32)
export FLEET_KEY PGPORT=6432

step lint
helm lint --strict --quiet $chart
[ -z "${UPDATE:-}" ] || render >$manifests
render | diff $manifests -
render --set tlsSecret=tls,ipv6=true,persistence.enabled=false >$lab/other.yaml
render --set kind=null,autoscaling=null,source=null,serviceAccount=null,podLabels=null,env=null,mounts=null,onPromotion=null >$lab/with-reused-values.yaml # those of the first release
setting() { render -s templates/settings.yaml "${@:2}" | sed -n "s/^ *$1 = //p"; } # KEY HELM-ARGUMENTS
[ "$(setting on_promotion)" = '"hold"' ]
[ "$(setting on_promotion --set onPromotion=null)" = '' ]
[ "$(setting on_promotion --set-string 'shard=on_promotion = "follow"')" = '"follow"' ]
[ "$(setting max_lag_time --set-string 'shard=max_lag_time = "0s"')" = '"0s"' ]
[ "$(setting quick_pool_size --set-string 'fencepost=quick_pool_size = 9')" = 9 ]
[ "$(setting quick_pool_size --set-string 'fencepost=tcp_keepcnt = 9')" = 2 ]
render --set persistence.whenDeleted=null | diff $manifests -
render --set persistence.whenDeleted=Delete >$lab/with-deleted-volumes.yaml
grep -q 'persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete' $lab/with-deleted-volumes.yaml
! render --set persistence.whenDeleted=delete &>/dev/null || fail "a misspelt whenDeleted keeps the volumes"
[ "$(setting unix_socket_dir)" = '' ] # The default is /tmp.
[ "$(setting unix_socket_dir --set-string 'fencepost=unix_socket_dir = ""')" = '""' ]
pods() { render -s templates/members.yaml "$@" | sed -n '/^  template:/,$p'; }
limited='fleet=fleet_max_db_connections = 90'
for kind in StatefulSet Deployment; do
	[ "$(pods --set kind=$kind,replicas=1)" = "$(pods --set kind=$kind,replicas=8)" ] || fail "replicas restarts the pods of a $kind"
done
[ "$(pods)" != "$(pods --set onPromotion=follow)" ]
[ "$(pods --set "$limited")" != "$(pods --set "$limited,replicas=5")" ]
[ "$(setting fleet_size --set "$limited,replicas=5")" = 5 ]
[ "$(setting fleet_size --set "$limited"$'\nfleet_size = 8,autoscaling.enabled=true')" = 8 ]
! render --set "$limited,autoscaling.enabled=true" &>/dev/null || fail "an autoscaler may exceed the fleet's limit"
shared=fleetMaxServerConnections=200
[ "$(setting fleet_max_server_connections --set $shared,autoscaling.enabled=true)" = 200 ]
[ "$(setting fleet_max_server_connections --set "$shared,fleet=fleet_max_server_connections = 90")" = 90 ]
[ "$(pods --set $shared)" = "$(pods --set $shared,replicas=5)" ] || fail "replicas restarts pods that share a limit"
! render --set replicas=9,autoscaling.enabled=true &>/dev/null || fail "an autoscaler's minimum may exceed its maximum"
render --set 'source.kind=patroni,source.cluster=a,source.namespace=db,podLabels.a=b,env[0].name=A,env[0].value=b' >$lab/with-patroni.yaml
render --set imagePullPolicy=null,podAnnotations=null,serviceAnnotations=null,affinity=null,priorityClassName=null | diff $manifests -
render --set imagePullPolicy=Never,podAnnotations.ofPod=true,serviceAnnotations.ofService=1,priorityClassName=high \
	--set 'affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=zone' >$lab/with-placement.yaml
for line in 'imagePullPolicy: "Never"' '"ofPod": "true"' '"ofService": "1"' 'priorityClassName: "high"' 'affinity: {"podAntiAffinity"'; do
	[ "$(grep -cF "$line" $lab/with-placement.yaml)" = 1 ] || fail "the chart does not render $line once"
done
awk -v to=$lab/values- '/^```/ { on = $0 == "```yaml"; n += on; next } on { print >(to n) }' docs/containers.md
openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout /dev/null -out $lab/any.crt 2>/dev/null
for values in $lab/values-*; do # a certificate stands in for each mounted file
	render -f $values >$lab/with-${values##*/}.yaml
	render -f $values -s templates/settings.yaml | sed -En 's#"(file:)?/mounted/[^"]*"#"\1'$lab'/any.crt"#; s#file:/secrets/fleet-key#env:FLEET_KEY#
		s#file:/secrets/[^"]*#env:APP_PASSWORD#; s#/var/lib/fencepost#'$lab'#; s#\["aws"#["echo"#; s/^    //p' >$lab/example.toml
	POD_NAME=fencepost-0 FLEET_BIND=127.0.0.1:7946 bin/fencepost check -c $lab/example.toml
done
kubernetes-validate --strict $manifests $lab/other.yaml $lab/with-*.yaml
docker-compose -f packaging/compose/compose.yaml config -q

servers
mount -t tmpfs run /run
ip link add pods up type bridge
ip address add 10.1.0.1/24 dev pods
for n in 0 1 2; do
	ip netns add pod$n
	ip link add pod$n up master pods type veth peer eth0 netns pod$n
	printf '%s\n' 'link set lo up' 'link set eth0 up' "address add 10.1.0.1$n/24 dev eth0" 'route add 10.0.0.0/24 via 10.1.0.1' | ip -n pod$n -b -
	# The default route is on a second network, over which members cannot reach each other.
	printf '%s\n' 'link add other up type bridge' 'address add 172.17.0.1/16 dev other' 'route add default via 172.17.0.2' | ip -n pod$n -b -
	printf '%s\n' "10.1.0.1$n member-$n fencepost-fleet" "10.0.0.$((n + 1)) pg$((n + 1)) postgres-$n.postgres" >>$lab/hosts
done
mount --bind $lab/hosts /etc/hosts
mkdir $lab/secrets
echo "$FLEET_KEY" >$lab/secrets/fleet-key
echo "$APP_PASSWORD" >$lab/secrets/app-password
echo "$OPS_PASSWORD" >$lab/secrets/ops-password
export PGPASSWORD=$APP_PASSWORD
render -s templates/settings.yaml | sed -n 's/^    //p' >$lab/chart.toml
render -s templates/settings.yaml --set kind=Deployment,drain.graceSeconds=0 | sed -n 's/^    //p' >$lab/deployment.toml
whole() { [ "$(PGPASSWORD=$OPS_PASSWORD psql -XAt -h member-0 -U ops fencepost -c 'SHOW FLEET' | grep -c '|10.1.0.1.:7946|.*|alive|')" = 3 ]; }

fleet() { # SETTINGS NAME
	step "a fleet with $1"
	local pids=()
	for n in 0 1 2; do
		sed "s#/secrets/#$lab&#; s#/var/lib/fencepost/#$lab/$2-$n-#" "$1" >$lab/$n.toml
		mkdir -p $lab/tmp$n # Each pod has a /tmp of its own.
		grep -q ^unix_socket_dir $lab/$n.toml || sed -i "/^\[fencepost\]/a unix_socket_dir = '$lab/tmp$n'" $lab/$n.toml
		MEMBER=member-$n POD_NAME=fencepost-$n FLEET_BIND=10.1.0.1$n:7946 ip netns exec pod$n bin/fencepost serve $lab/$n.toml 2>>$lab/log &
		pids+=($!)
	done
	eventually whole
	! psql -X -h member-0 -U app fencepost -c 'SHOW VERSION' &>/dev/null || fail "the application's user may use the console"
	! curl -fs -o /dev/null http://member-0:6433/ || fail "the status page needs no login"
	curl -fsS -o /dev/null http://member-0:6433/metrics
	ip netns exec pod0 curl -fsS -o /dev/null -u "ops:$OPS_PASSWORD" http://127.0.0.1:6433/ # as through kubectl port-forward
	for n in 0 1 2; do
		psql -Xq -h member-$n -U app -c 'SELECT txid_current()' >/dev/null
		bin/fencepost healthcheck http://member-$n:6433/readyz
	done
	kill "${pids[@]}"
	for pid in "${pids[@]}"; do wait "$pid"; done
}
trap '[ $? = 0 ] || tail -30 $lab/log' EXIT
fleet packaging/compose/fencepost.toml compose
fleet $lab/chart.toml chart
fleet $lab/deployment.toml deployment
step passed
