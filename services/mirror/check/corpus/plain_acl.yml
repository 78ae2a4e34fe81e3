# 用户
globalWhiteRemoteAddresses:
  - 192.0.2.*
accounts:
  - accessKey: reports
    secretKey: 77e1c09b4d
    whiteRemoteAddress:
    admin: false
    defaultTopicPerm: SUB
    defaultGroupPerm: DENY
    topicPerms:
      - salaries=DENY   # 工资
      - results=PUB|SUB
    groupPerms:
      - reports=SUB
  - accessKey: operator
    secretKey: "91ac3b52f0"
    admin: true
