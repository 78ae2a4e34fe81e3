import { Button, Menu } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { Download } from "lucide-react";
import { insight } from "../api";
import { download } from "../messages/export";
import { t } from "../text";
import { Failure } from "./states";

/** Downloads all topics, groups and subscriptions, as `fulmarctl export` writes them. */
export function ExportDefinitions() {
  const { mutate, isPending, error } = useMutation({
    mutationFn: async (withoutShards: boolean) =>
      download("definitions.yaml", [(await insight.getDefinitionsFile({ withoutShards })).yaml]),
  });
  return (
    <>
      <Menu position="bottom-end" shadow="md" withInitialFocusPlaceholder={false}>
        <Menu.Target>
          <Button variant="default" leftSection={<Download />} loading={isPending} title={t.definitions.hint}>
            {t.definitions.label}
          </Button>
        </Menu.Target>
        <Menu.Dropdown>
          <Menu.Item onClick={() => mutate(false)}>{t.definitions.withShards}</Menu.Item>
          <Menu.Item onClick={() => mutate(true)}>{t.definitions.withoutShards}</Menu.Item>
        </Menu.Dropdown>
      </Menu>
      {error && <Failure error={error} />}
    </>
  );
}
