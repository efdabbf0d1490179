# Runs holdfast in kubeadm's etcd pod. Use it with `kubeadm --patches DIRECTORY`, which needs this
# file name, or with `kubectl patch --local`. The steps are in docs/guides/replacing-etcd.md.
spec:
  containers:
    - name: etcd
      image: holdfast:0.11.0
      # The image is imported on each node. If you use a registry, name it above and delete this.
      imagePullPolicy: Never
      # etcd's files and keys belong to root, and the image's default user is not root.
      securityContext:
        runAsUser: 0
      # The first start converts the data directory. Allow an hour instead of four minutes.
      startupProbe:
        failureThreshold: 360
