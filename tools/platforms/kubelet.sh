# shellcheck shell=bash
# One node of real Kubernetes in the box: etcd, API server, controllers, scheduler, kubelet, proxy and containerd.
# All pods must meet the Pod Security Standard "restricted". dnsmasq stands in for CoreDNS, and tmpfs for the volumes.
# shellcheck source=lib.sh
. "${BASH_SOURCE%/*}/lib.sh"

node_ip=10.9.0.1 plane=/state/plane
export KUBECONFIG=$plane/config PATH=/current/bin/platforms/oci:$PATH

daemon() { setsid --fork "$@" </dev/null >"$1.log" 2>&1; }

start_api_server() {
	openssl genrsa -out accounts.key 2048
	api_token=$(openssl rand -hex 16)
	echo "$api_token,admin,1,system:masters" >tokens.csv
	cat >admission.yaml <<-EOF
		apiVersion: apiserver.config.k8s.io/v1
		kind: AdmissionConfiguration
		plugins:
		- name: PodSecurity
		  configuration:
		    apiVersion: pod-security.admission.config.k8s.io/v1
		    kind: PodSecurityConfiguration
		    defaults: {enforce: restricted, warn: restricted}
	EOF
	install -m 600 /dev/stdin config <<-EOF
		apiVersion: v1
		kind: Config
		current-context: box
		contexts: [{name: box, context: {cluster: box, user: admin}}]
		clusters:
		- {name: box, cluster: {server: "https://$node_ip:6443", certificate-authority: $plane/certs/apiserver.crt}}
		users: [{name: admin, user: {token: "$api_token"}}]
	EOF
	daemon etcd --data-dir etcd --unsafe-no-fsync
	daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --advertise-address $node_ip \
		--token-auth-file tokens.csv --authorization-mode RBAC --admission-control-config-file admission.yaml \
		--feature-gates ImageVolume=true --service-cluster-ip-range 10.96.0.0/24 \
		--kubelet-preferred-address-types InternalIP \
		--service-account-issuer https://kubernetes.default.svc.cluster.local \
		--service-account-key-file accounts.key --service-account-signing-key-file accounts.key
}

start_containerd() {
	cat >/etc/cni/net.d/pods.conflist <<-EOF
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true,
		  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
	EOF
	cat >containerd.toml <<-EOF
		version = 2
		root = "/state/containerd"
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "registry.example/your-server:v1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		registry.config_path = "/etc/containerd/certs.d"
		cni.bin_dir = "/usr/lib/cni"
	EOF
	daemon containerd --config containerd.toml
	await ctr version
}

# load_release RELEASE TAG gives the image of a release the name that the guide and the examples use.
load_release() {
	ctr -n k8s.io images import "/$1/bin/dist"/*_amd64.image.tar
	ctr -n k8s.io images tag "docker.io/library/tiercel:$(version_of "$1")" "registry.example/tiercel:$2"
}

# This image only sleeps. It holds the namespaces of each pod, and is the model server of load-model.yaml.
load_busybox() {
	install -D /bin/busybox layer/bin/busybox
	tar -C layer -cf layer.tar bin
	jq -n --arg layer "sha256:$(sha256sum layer.tar | cut -c -64)" '{
		architecture: "amd64", os: "linux", rootfs: {type: "layers", diff_ids: [$layer]},
		config: {Entrypoint: ["/bin/busybox", "sh", "-c", "exec /bin/busybox sleep 9999999"]}}' >image.json
	jq -n '[{Config: "image.json", RepoTags: ["registry.example/your-server:v1"], Layers: ["layer.tar"]}]' \
		>manifest.json
	tar -c manifest.json image.json layer.tar | ctr -n k8s.io images import -
}

start_kubelet() {
	local setting file
	cat >kubelet.yaml <<-EOF
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		featureGates: {ImageVolume: true}
		failCgroupV1: false
		failSwapOn: false
		oomScoreAdj: 0
		clusterDNS: [$node_ip]
		clusterDomain: cluster.local
		resolvConf: ""
		syncFrequency: 5s # pods see a changed secret after this time
		evictionHard: {nodefs.available: 1%}
		imageGCHighThresholdPercent: 100
	EOF
	# The kubelet would change these settings for the whole machine, so it gets plain files instead.
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		file=$(mktemp)
		echo "${setting#*=}" >"$file"
		mount --bind "$file" "/proc/sys/${setting%=*}"
	done
	ln -s null /dev/kmsg
	daemon kubelet --kubeconfig config --config kubelet.yaml --root-dir /state/kubelet --node-ip $node_ip
	daemon kube-proxy --kubeconfig config --oom-score-adj 0 --conntrack-max-per-core 0 \
		--conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# list_names prints the services and their pods as a hosts file, without the names that match a line of ./hidden.
list_names() {
	curl -fsS --cacert certs/apiserver.crt --oauth2-bearer "$api_token" \
		"https://$node_ip:6443"/{api/v1/services,apis/discovery.k8s.io/v1/endpointslices} | jq -r '
		.items[]
		| (.metadata | "\(.labels["kubernetes.io/service-name"] // .name).\(.namespace).svc.cluster.local") as $name
		| (.spec.clusterIP // empty | select(. != "None") | "\(.) \($name)"),
		  (.endpoints[]? | select(.hostname and .conditions.ready) | "\(.addresses[0]) \(.hostname).\($name)")' |
		grep -vFf hidden
}

start_dns() {
	touch hidden hosts
	dnsmasq --user=root --no-resolv --local='/#/' --addn-hosts=$plane/hosts --listen-address=$node_ip \
		--bind-interfaces --pid-file=$plane/dnsmasq.pid --log-facility=$plane/dnsmasq.log
	printf 'nameserver %s\nsearch cluster.local\n' $node_ip >/etc/resolv.conf
	while sleep 1; do
		if list_names >hosts.new && ! cmp -s hosts.new hosts; then
			mv hosts.new hosts
			kill -HUP "$(<dnsmasq.pid)"
		fi
	done >names.log 2>&1 &
}

create_volumes() {
	local name
	for name in volume-{1..20}; do
		mount --mkdir -t tmpfs -o size=2G,mode=755 tmpfs /state/$name
		cat <<-EOF
			---
			apiVersion: v1
			kind: PersistentVolume
			metadata: {name: $name}
			spec:
			  capacity: {storage: 100Gi}
			  accessModes: [ReadWriteOnce]
			  local: {path: /state/$name}
			  nodeAffinity:
			    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}
		EOF
	done | kubectl create -f - >/dev/null
}

start_kubernetes() (
	mkdir -p $plane /etc/cni/net.d
	cd $plane
	ip link add eth0 up type veth peer void
	ip link set void up
	ip address add $node_ip/24 dev eth0
	ip route add default dev eth0
	start_api_server
	start_containerd
	load_busybox
	load_release previous v0
	load_release current v1
	await kubectl get --raw /readyz
	daemon kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0 \
		--service-account-private-key-file accounts.key --pvclaimbinder-sync-period 2s
	# The scheduler can miss that a new pod's claim was bound. By default it then waits up to five minutes for another
	# event, of which this small cluster has few.
	daemon kube-scheduler --kubeconfig config --leader-elect=false --secure-port 0 \
		--pod-max-in-unschedulable-pods-duration 2s
	start_kubelet
	start_dns
	create_volumes
	await kubectl wait --for condition=Ready node/box
)
