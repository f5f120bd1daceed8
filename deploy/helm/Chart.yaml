apiVersion: v2
name: leaderd
description: A leader election service with fencing tokens
type: application
# The number of the release. Flux and chart repositories take a changed chart only under a new version.
version: 1.2.0
# Older versions ignore minDomains, which keeps the nodes on separate machines. Without -0, Helm would refuse a version such as v1.30.2-eks-1.
kubeVersion: ">=1.27.0-0"
