scopes: 1
script:
  - 15s cut node-2
  - 20s pause leader of global-control
  - 40s heal
